/* SPDX-License-Identifier: MIT */
/* Messages from the remote broker as rows of the inbox: one row for each section
 * that takes the topic, under its local name.  Needs the store's lock. */
#ifndef POSTBAG_SRC_BRIDGE_INCOMING_H
#define POSTBAG_SRC_BRIDGE_INCOMING_H

#include "bridge/frame.h"
#include "bridge/intake.h"

/* Stores a message.  Follows the contract of intake_sink. */
int incoming_store(struct bridge_context *ctx, const struct arrival *a);

/* A row, ready to be published. */
struct incoming {
    int64_t arrival;
    int64_t wait_ms; /* until its retry time */
    int is_retry, is_expired;
    struct postbag_frame frame;
    char mark[MARK_BYTES];
};

/* Loads the section's first waiting row after arrival `after`.  *out is NULL if
 * there is none.  The caller frees it. */
int incoming_load(struct bridge_context *ctx, struct route *r, int64_t after,
    struct incoming **out);

/* Remove a delivered row, in the open transaction.  *kept is the caller's
 * memory of a row that had to stay; 0 at first. */
int incoming_finish(struct bridge_context *ctx, const struct route *r,
    int64_t arrival, int64_t *kept);

#endif
