/* SPDX-License-Identifier: MIT */
/*
 * SQL of coalescing: which row a newer one replaces, and the trigger
 * that deletes replaced rows of the log, whoever puts the newer one.
 *
 * A row replaces older ones of the same coalesce, key and lane that go to no
 * other destination than it does.
 */
#ifndef POSTBAG_SRC_COALESCE_STORE_H
#define POSTBAG_SRC_COALESCE_STORE_H

#include "outbox/dest.h"
#include "outbox/row.h"

/* In SQL: one row replaces another, if it goes to the same destination. */
#define COALESCE_ALIKE(newer, older) \
    newer ".coalesce = " older ".coalesce AND " newer ".seq > " older \
          ".seq AND " newer ".key IS " older ".key AND " newer \
          ".priority = " older ".priority"

/* Is a newer row of the log there that replaces this one?  1, 0 or an error. */
POSTBAG_CHECK int postbag__coalesce_newer(const struct dest *d, int64_t seq);
/* The same for a held row, which a held one may replace, too; not a dead one.
 */
POSTBAG_CHECK int postbag__coalesce_newer_than_held(
    const struct dest *d, int64_t seq);
/* The oldest retry or behind row that this row of the log replaces: 1 and its
 * seq, 0, or an error. */
POSTBAG_CHECK int postbag__coalesce_older_held(
    const struct dest *d, int64_t seq, int64_t *out);
#endif
