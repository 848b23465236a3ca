/* SPDX-License-Identifier: MIT */
/* Lists and shows messages for the admin API. */
#ifndef POSTBAG_SRC_LIST_STORE_H
#define POSTBAG_SRC_LIST_STORE_H

#include "db/db.h"
#include "postbag/admin.h"

typedef int (*postbag__each_row)(void *ctx, const struct postbag_row *row);

/* The functions below return OK, an error, or the nonzero result of `each`.  Call
 * them in a read transaction, with a destination that is not NULL. */

/* Calls `each` for every message that matches the filter, in seq order.  Returns
 * ENOTFOUND if the destination does not exist. */
POSTBAG_CHECK int postbag__list_rows(struct db *db,
    const struct postbag_row_filter *filter, postbag__each_row each, void *ctx);

/* Calls `each` for one message, and returns the result of `each`.  The message is
 * selected by `id`, or by `seq` if `id` is NULL.  Returns ENOTFOUND if the message
 * or the destination does not exist. */
POSTBAG_CHECK int postbag__show_row(struct db *db, const char *dest,
    int64_t seq, const struct postbag_id *id, postbag__each_row each,
    void *ctx);

/* Like postbag__show_row, but faster for many messages.  `seqs` is on its first row,
 * and gives ascending seqs of the log.  The destination must exist. */
POSTBAG_CHECK int postbag__show_rows(struct db *db, const char *dest,
    struct stmt *seqs, postbag__each_row each, void *ctx);

#endif
