/* SPDX-License-Identifier: MIT */
/*
 * Queries for coalescing, which run on the engine's thread.  Replaced rows are
 * also deleted by an SQL trigger, which runs in the application's transaction.
 *
 * The indexes for coalescing contain only rows that have `coalesce` set, so
 * other rows cost nothing extra.
 */
#include "outbox/coalesce_store.h"

/* SQL condition: coalescing may replace the held row h.  Two kinds of held rows
 * have `replay` set:
 * - A row that an operator has replayed.  It must not be replaced.
 * - A row that was queued again for lack of a receipt.  It also has `revived`
 *   set, and may be replaced. */
#define MAY_REPLACE " AND (NOT h.replay OR h.revived)"
/* SQL condition: the held row waits to be sent.  SQLite uses the partial index
 * outbox_held_alike only if the query has the exact term state <> 'dead'.  So do
 * not merge the two comparisons, for example into NOT IN. */
#define WAITS(alias) alias ".state <> 'dead' AND " alias ".state <> 'suspect'"

/* clang-format off */
int postbag__coalesce_newer(const struct dest *d, int64_t seq)
{
    return SQL_FIND(d->db,
        "SELECT 1 FROM outbox o JOIN outbox n ON " COALESCE_ALIKE("n", "o")
        " AND (n.dest IS NULL OR n.dest = ?1) WHERE o.seq = ?2 LIMIT 1",
        SQL_TEXT(d->name), SQL_INT(seq));
}

int postbag__coalesce_newer_than_held(const struct dest *d, int64_t seq)
{
    return SQL_FIND(d->db,
        "SELECT 1 FROM outbox_held h WHERE h.dest = ?1 AND h.seq = ?2"
        MAY_REPLACE
        " AND (EXISTS (SELECT 1 FROM outbox n WHERE " COALESCE_ALIKE("n", "h")
        "   AND (n.dest IS NULL OR n.dest = ?1) AND NOT EXISTS"
        "    (SELECT 1 FROM outbox_held x WHERE x.dest = ?1"
        "     AND x.seq = n.seq AND x.state = 'dead'))"
        "  OR EXISTS (SELECT 1 FROM outbox_held n WHERE n.dest = ?1"
        "   AND " COALESCE_ALIKE("n", "h") " AND " WAITS("n") "))",
        SQL_TEXT(d->name), SQL_INT(seq));
}

int postbag__coalesce_older_held(
    const struct dest *d, int64_t seq, int64_t *out)
{
    return SQL_FIND(d->db,
        "SELECT h.seq FROM outbox o JOIN outbox_held h ON h.dest = ?1"
        " AND " COALESCE_ALIKE("o", "h") " AND " WAITS("h")
        " WHERE o.seq = ?2" MAY_REPLACE " ORDER BY h.seq LIMIT 1",
        SQL_TEXT(d->name), SQL_INT(seq), SQL_TO(out));
}
/* clang-format on */
