/* SPDX-License-Identifier: MIT */
/* Stores messages from the remote broker as rows of the inbox, and loads them
 * again.  A message gets one row for each [forward] section whose rules match it.
 * The row's topic is the one to publish at the local broker.  Callers hold the lock
 * of ctx->store. */
#ifndef POSTBAG_SRC_BRIDGE_INCOMING_H
#define POSTBAG_SRC_BRIDGE_INCOMING_H

#include "bridge/frame.h"
#include "bridge/intake.h"

/* Stores a message from the remote broker in the inbox, in the open transaction.
 * Like every intake_sink, it returns a value of `enum stored`, or an error. */
int incoming_store(struct bridge_context *ctx, const struct arrival *a);

/* An inbox row, loaded to be published at the local broker. */
struct incoming {
    int64_t arrival;
    int64_t wait_ms; /* the time left until the row may be retried */
    int is_retry, is_expired;
    struct postbag_frame frame;
    char mark[MARK_BYTES];
};

/* Loads the first waiting inbox row of the route `r` with an arrival number above
 * `after`.  *out is NULL if there is none.  The caller frees *out. */
int incoming_load(struct bridge_context *ctx, struct route *r, int64_t after,
    struct incoming **out);

/* Finishes the delivered inbox row `arrival`, in the open transaction.
 *
 * The row is normally deleted.  But if the inbox's newest row were deleted, its
 * arrival number would be reused.  So the newest row is marked as done instead, and
 * its number is saved in *kept for a later call to delete the row.  Set *kept to 0
 * before the first call. */
int incoming_finish(struct bridge_context *ctx, const struct route *r,
    int64_t arrival, int64_t *kept);

#endif
