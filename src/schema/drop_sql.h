/* SPDX-License-Identifier: MIT */
/*
 * The statements that drop unsent rows from the log, in their order: count the
 * rows for every destination, record them in outbox_lost, delete them.  Stored
 * triggers contain these texts, so they must not change.
 *
 * `rows` is a condition on o, a row of the log.  It must select the same rows
 * in each statement, whatever the earlier ones have changed.  It may select
 * only rows that no destination has reserved for sending (and so none has
 * settled), and never the newest row.
 *
 * CROSS JOIN makes SQLite find the few rows first.  Otherwise it builds an
 * index of the whole log for one statement.
 */
#ifndef POSTBAG_SRC_DROP_SQL_H
#define POSTBAG_SRC_DROP_SQL_H

#include "schema/fragments.h"

/* clang-format off */

/*
 * Counts the dropped rows as settled in each destination's cursor for `lane`.
 * Their bytes are counted too, except for rows that are newer than the last total
 * in outbox_sum.  No total includes those rows yet, so deleting them removes their
 * bytes from the bytes put.  To keep the ledger balanced, the settled bytes must
 * omit them too.
 */
#define DROP_COUNT(rows, lane) \
    "UPDATE outbox_cursor SET" \
    " settled_rows = settled_rows + l.n," \
    " settled_bytes = settled_bytes + l.bytes," \
    " dropped = dropped + l.ours," \
    " passed = passed + l.n - l.ours" \
    " FROM (SELECT d.name, count(*) AS n," \
    "  sum(o.dest IS NULL OR o.dest = d.name) AS ours," \
    "  sum(iif(o.seq <= (SELECT max(seq) FROM outbox_sum)," \
    " " DROP_BYTES ", 0)) AS bytes" \
    " FROM outbox o CROSS JOIN outbox_dest d WHERE " rows \
    "  GROUP BY d.name) l" \
    " WHERE dest = l.name AND lane = " lane ";"

/*
 * A subquery named l, with one row for each destination that loses messages.
 * Its columns are name, lo, hi, n and bytes.
 */
#define DROP_LOSSES(rows) \
    "(SELECT d.name, min(o.seq) AS lo, max(o.seq) AS hi, count(*) AS n," \
    "  sum(" DROP_BYTES ") AS bytes" \
    " FROM outbox o CROSS JOIN outbox_dest d" \
    "  WHERE " rows " AND (o.dest IS NULL OR o.dest = d.name)" \
    "  GROUP BY d.name) l"

/* Adds the dropped rows to the entry of outbox_lost that holds the totals for
 * `reason`, which is an SQL expression. */
#define DROP_SUM_UP(rows, reason) \
    "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)" \
    " SELECT l.name, l.lo, l.hi, l.n, l.bytes, " reason ", " DROP_NOW ", 0" \
    " FROM " DROP_LOSSES(rows) " WHERE true" DROP_MERGE ";"

#define DROP_DELETE(rows) \
    "DELETE FROM outbox WHERE seq IN" \
    " (SELECT o.seq FROM outbox o WHERE " rows ");"

/* clang-format on */

#endif
