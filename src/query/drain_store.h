/* SPDX-License-Identifier: MIT */
/* What postbag_drain reads of one destination. */
#ifndef POSTBAG_SRC_QUERY_DRAIN_STORE_H
#define POSTBAG_SRC_QUERY_DRAIN_STORE_H

#include "db/db.h"

/* Changes when a message ends without being delivered. */
struct loss_mark {
    int64_t dropped; /* not by coalescing, whose successor is delivered */
    int64_t dead;    /* a checksum of the dead letters; 0: none */
};

POSTBAG_CHECK int postbag__loss_mark_read(
    struct db *db, const char *dest, struct loss_mark *out);
/* 1 if a message up to this seq is unsent, held or unconfirmed, 0, or an error.
 * Call it in a transaction. */
POSTBAG_CHECK int postbag__has_backlog(
    struct db *db, const char *dest, int64_t upto);

#endif
