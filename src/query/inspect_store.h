/* SPDX-License-Identifier: MIT */
/* Commands, and what was dropped, for people to look at. */
#ifndef POSTBAG_SRC_INSPECT_STORE_H
#define POSTBAG_SRC_INSPECT_STORE_H

#include "db/db.h"
#include "postbag/admin.h"

/* All: in a read transaction of the caller.  OK, an error, or what each
 * returned if that is not 0. */

POSTBAG_CHECK int postbag__list_inbox(struct db *db,
    const struct postbag_inbox_filter *filter,
    int (*each)(void *ctx, const struct postbag_inbox_row *row), void *ctx);

/* ENOTFOUND: there is none. */
POSTBAG_CHECK int postbag__show_commands(struct db *db, int64_t arrival,
    const void *id, size_t id_len,
    int (*each)(void *ctx, const struct postbag_inbox_detail *command),
    void *ctx);

/* filter->dest is not NULL, and there is one of that name. */
POSTBAG_CHECK int postbag__list_lost(struct db *db,
    const struct postbag_lost_filter *filter,
    int (*each)(void *ctx, const struct postbag_lost *lost), void *ctx);

#endif
