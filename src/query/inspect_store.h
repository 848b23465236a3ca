/* SPDX-License-Identifier: MIT */
/* Lists commands and dropped messages for the admin API. */
#ifndef POSTBAG_SRC_INSPECT_STORE_H
#define POSTBAG_SRC_INSPECT_STORE_H

#include "db/db.h"
#include "postbag/admin.h"

/* Call these in a read transaction.  They return OK, an error, or the nonzero
 * result of `each`. */

POSTBAG_CHECK int postbag__list_inbox(struct db *db,
    const struct postbag_inbox_filter *filter,
    int (*each)(void *ctx, const struct postbag_inbox_row *row), void *ctx);

/* Calls `each` for the command with this arrival number, or for all commands with
 * this id if `arrival` is 0.  Returns ENOTFOUND if none matches. */
POSTBAG_CHECK int postbag__show_commands(struct db *db, int64_t arrival,
    const void *id, size_t id_len,
    int (*each)(void *ctx, const struct postbag_inbox_detail *command),
    void *ctx);

/* filter->dest must name an existing destination. */
POSTBAG_CHECK int postbag__list_lost(struct db *db,
    const struct postbag_lost_filter *filter,
    int (*each)(void *ctx, const struct postbag_lost *lost), void *ctx);

#endif
