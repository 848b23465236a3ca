/* SPDX-License-Identifier: MIT */
/*
 * A record of the retained value that each broker has, or will have, for each
 * forwarded topic.  Every subscription replays those values, and the record
 * tells which of them must cross.  New messages always cross.
 *
 * A broker is a section's local one, or the remote one if the route is NULL.
 * Functions need the store's lock, and those that write an open transaction.
 */
#ifndef POSTBAG_CLI_FORWARD_RETAINED_H
#define POSTBAG_CLI_FORWARD_RETAINED_H

#include "forward/context.h"
#include "postbag/transport.h"

enum { LANES = 4 };

/* A retained value at one broker. */
struct retained {
    const struct route *route;
    const char *topic;
    const struct postbag_frame *frame; /* for the payload */
};

/* The row that carries a value across: one of the two, or all zeros. */
struct carrier {
    int64_t seq, lane; /* in the outbox */
    int64_t arrival;   /* in the inbox */
};

/* Leaves no record unless a rule takes the topic from that broker. */
int retained_note(
    struct forward_context *ctx, const struct retained *v, struct carrier by);

enum {
    /* The remote broker has one of our values, but not the last that it
     * accepted. */
    RETAINED_REVERTED = 2,
    /* A remote value crosses only because the local broker may lack it.  That
     * broker may have a newer one that we have not read yet. */
    RETAINED_RESTORES = 3
};

/* 1 if a replayed value must cross, 0 if not, one of the above or an error.
 * delivered: for the remote broker, what retained_read_delivered said before
 * the subscription. */
int retained_must_cross(struct forward_context *ctx, const struct retained *v,
    const int64_t delivered[LANES]);
int retained_read_delivered(struct forward_context *ctx, int64_t out[LANES]);

/* These have a transaction of their own. */

/* Drops all records with this prefix if there are too many.  For a broker's,
 * that only costs a resend. */
int retained_prune(struct store *s, const char *prefix);
/* Before each subscription at a local broker. */
int retained_prepare_local(struct forward_context *ctx, const struct route *r);
/* Let all values of this broker cross again.  1 if there were any. */
int retained_forget(struct forward_context *ctx, const struct route *r);

#endif
