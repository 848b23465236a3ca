/* SPDX-License-Identifier: MIT */
/*
 * The insert trigger limits the size of topic and payload only, so plain SQL can
 * store up to a gigabyte in another column.  The relay never loads such an
 * oversized value.  It copies the row to a dead letter, without that column.
 */
#ifndef POSTBAG_SRC_OVERSIZE_H
#define POSTBAG_SRC_OVERSIZE_H

#include "outbox/outbox_store.h"

/* OVERSIZE_ROW_COLUMNS is ROW_COLUMNS, except that it selects NULL for each column
 * whose bit is set in the SQL parameter `mask`. */
#define OVERSIZE_UNLESS(mask, bit, column) \
    "CASE WHEN " mask " & " #bit " THEN NULL ELSE " column " END"
/* clang-format off */
#define OVERSIZE_ROW_COLUMNS(mask) \
    "id, topic, payload, " OVERSIZE_UNLESS(mask, 1, "key") ", key_version, " \
    OVERSIZE_UNLESS(mask, 2, "type") ", " \
    OVERSIZE_UNLESS(mask, 4, "content_type") ", " \
    OVERSIZE_UNLESS(mask, 8, "headers") ", priority, retain, ttl_ms," \
    " created_ms, " OVERSIZE_UNLESS(mask, 16, "boot") ", mono_ms, " \
    OVERSIZE_UNLESS(mask, 32, "coalesce")
/* clang-format on */

/* Returns a mask with one bit for each oversized column of the log row `seq`, or a
 * negative error. */
POSTBAG_CHECK int postbag__oversize_mask(struct db *db, int64_t seq);

/* Lowers SQLite's limit on the length of a value, so that reading an oversized
 * column fails.  Returns the previous limit, which the caller restores with
 * postbag__db_limit_values. */
int postbag__oversize_limit(struct db *db);

/* Reads the log row `seq` like postbag__outbox_fetch.  If a column is too large to
 * load, it returns EINVAL, and the fault names that column. */
POSTBAG_CHECK int postbag__fetch_unless_oversize(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);

#endif
