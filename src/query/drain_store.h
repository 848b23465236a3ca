/* SPDX-License-Identifier: MIT */
/* Queries on one destination, for postbag_drain. */
#ifndef POSTBAG_SRC_QUERY_DRAIN_STORE_H
#define POSTBAG_SRC_QUERY_DRAIN_STORE_H

#include "db/db.h"

/* A summary of a destination's dropped and dead messages.  postbag_drain compares
 * two summaries to find out whether a message was lost in between. */
struct loss_summary {
    /* The number of dropped messages.  A message that coalescing has replaced
     * does not count, since the newer message is delivered in its place. */
    int64_t dropped;
    /* The sum of the dead messages' seqs, which serves as a checksum of that
     * set.  It is 0 if there are none. */
    int64_t dead;
};

POSTBAG_CHECK int postbag__loss_summary_read(
    struct db *db, const char *dest, struct loss_summary *out);
/* Returns 1 if a message up to this seq is unsent, held or unconfirmed, 0 if
 * none is, or an error.  Call it in a transaction. */
POSTBAG_CHECK int postbag__has_backlog(
    struct db *db, const char *dest, int64_t upto);

#endif
