/* SPDX-License-Identifier: MIT */
/*
 * The SQL statements that drop unsent rows from the log.  Stored triggers contain
 * these texts, so they must not change.  The statements run in this order:
 * 1. Count the rows in the ledger of every destination.
 * 2. Record them in outbox_lost.
 * 3. Delete them.
 *
 * The argument `rows` is the SQL condition that selects the rows to drop.  In it,
 * `o` is a row of the log.  The condition must obey three rules:
 * - It selects the same rows in each statement, whatever the earlier statements
 *   have changed.
 * - It selects no row that a destination has reserved for sending.  That also
 *   excludes all settled rows.
 * - It never selects the newest row.
 *
 * The statements use CROSS JOIN to make SQLite look up the few selected rows first.
 * Otherwise it would build a temporary index of the whole log.
 */
#ifndef POSTBAG_SRC_DROP_SQL_H
#define POSTBAG_SRC_DROP_SQL_H

#include "schema/fragments.h"

/* clang-format off */

/*
 * Counts the dropped rows as settled in each destination's cursor for `lane`.
 *
 * The pending bytes are POSTBAG__BYTES_PUT minus settled_bytes, so a drop normally
 * adds the row's size to settled_bytes.  Rows newer than the last entry of
 * outbox_sum are the exception.  POSTBAG__BYTES_PUT reads their sizes from the
 * log, so it falls when such a row is deleted.  Adding that row to settled_bytes
 * too would subtract its size twice.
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
