/* SPDX-License-Identifier: MIT */
/* Lists and shows messages for the admin API. */
#ifndef POSTBAG_SRC_LIST_STORE_H
#define POSTBAG_SRC_LIST_STORE_H

#include "db/db.h"
#include "postbag/admin.h"

typedef int (*postbag__each_row)(void *ctx, const struct postbag_row *row);

/* Call the functions below in a read transaction.  The destination must not be
 * NULL.  They return OK, an error, or the nonzero result of `each`. */

/* Calls `each` for every message that matches the filter, in seq order.  Returns
 * ENOTFOUND if the destination does not exist. */
POSTBAG_CHECK int postbag__list_rows(struct db *db,
    const struct postbag_row_filter *filter, postbag__each_row each, void *ctx);

/* Calls `each` for the message with this id, or with this seq if `id` is NULL, and
 * returns its result.  Returns ENOTFOUND if the message or the destination does not
 * exist. */
POSTBAG_CHECK int postbag__show_row(struct db *db, const char *dest,
    int64_t seq, const struct postbag_id *id, postbag__each_row each,
    void *ctx);

#endif
