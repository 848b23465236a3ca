/* SPDX-License-Identifier: MIT */
/*
 * The insert trigger limits topic and payload only, so plain SQL can store up
 * to a gigabyte in another column.  The relay never loads such a value: the row
 * becomes a dead letter without it.
 */
#ifndef POSTBAG_SRC_OVERSIZE_H
#define POSTBAG_SRC_OVERSIZE_H

#include "outbox/outbox_store.h"

/* ROW_COLUMNS, with NULL for the columns that parameter `mask` names. */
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

/* The mask of this outbox row's oversized columns.  Negative: an error. */
POSTBAG_CHECK int postbag__oversize_mask(struct db *db, int64_t seq);

/* Makes the read of such a value fail.  Returns the previous limit, which the
 * caller restores with postbag__db_limit_values. */
int postbag__oversize_limit(struct db *db);

/* As postbag__outbox_fetch.  EINVAL: the fault names an oversized column. */
POSTBAG_CHECK int postbag__fetch_unless_oversize(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);

#endif
