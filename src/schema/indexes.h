/* SPDX-License-Identifier: MIT */
/* Indexes that were added after release 0.3.0.  They only save time: every query
 * works without them, and older releases keep them up to date. */
#ifndef POSTBAG_SRC_INDEXES_H
#define POSTBAG_SRC_INDEXES_H

#define POSTBAG__ADDED_INDEXES \
    "'outbox_alike', 'outbox_held_alike', 'inbox_retry'"
enum { POSTBAG__ADDED_INDEX_COUNT = 3 };

#define POSTBAG__ADD_INDEXES \
    "CREATE INDEX IF NOT EXISTS outbox_alike" \
    " ON outbox(coalesce, key, priority, seq) WHERE coalesce IS NOT NULL;" \
    "CREATE INDEX IF NOT EXISTS outbox_held_alike" \
    " ON outbox_held(dest, coalesce, key, priority, seq)" \
    " WHERE coalesce IS NOT NULL AND state <> 'dead';" \
    "CREATE INDEX IF NOT EXISTS inbox_retry" \
    " ON inbox(consumer, due_boot, due_ms) WHERE due_ms IS NOT NULL"

#endif
