/* SPDX-License-Identifier: MIT */
/* Messages from the remote broker as rows of the inbox: one row for each section
 * that takes the topic, under its local name.  Needs the store's lock. */
#ifndef POSTBAG_CLI_FORWARD_INCOMING_H
#define POSTBAG_CLI_FORWARD_INCOMING_H

#include "forward/intake.h"
#include "forward/retained.h"

/* As an intake_sink.  delivered: see retained_must_cross. */
int incoming_store(struct forward_context *ctx, const struct arrival *a,
    const int64_t delivered[LANES]);

/* A row, ready to be published. */
struct incoming {
    int64_t arrival;
    int64_t wait_ms; /* until its retry time */
    int is_retry, is_expired;
    struct postbag_frame frame;
};

/* The section's first waiting row after this one, or NULL in *out.  Free it.
 * lacks_no_local: its own connection would get the message back. */
int incoming_load(struct forward_context *ctx, const struct route *r,
    int64_t after, int lacks_no_local, struct incoming **out);

/* Remove a delivered row, in the open transaction.  *kept is the caller's
 * memory of a row that had to stay; 0 at first. */
int incoming_finish(struct forward_context *ctx, const struct route *r,
    int64_t arrival, int64_t *kept);

/* Did we publish this message at the local broker? */
int incoming_has_mark(const struct store *s, const struct postbag_frame *f);

#endif
