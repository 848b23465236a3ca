/* SPDX-License-Identifier: MIT */
/*
 * Texts of triggers that drop rows of the log which no relay has
 * begun with: count them for every destination, record them, delete them.
 *
 * `rows` is a condition on o, a row of the log.  It must say the same in each
 * of the statements, whatever those before it have changed, and select only
 * rows above every reservation of their lane (and so above every cursor), and
 * never the newest row.  CROSS JOIN: the few rows first, or SQLite makes an
 * index of the whole log for this one statement.
 */
#ifndef POSTBAG_SRC_DROP_SQL_H
#define POSTBAG_SRC_DROP_SQL_H

#include <stddef.h>

#include "schema/fragments.h"

/* Into the entry of outbox_lost that `entry` selects, if there is one, ... */
#define DROP_EXTEND(entry) \
    "UPDATE outbox_lost SET lo = min(outbox_lost.lo, l.lo)," \
    " hi = max(outbox_lost.hi, l.hi), n = outbox_lost.n + l.n," \
    " bytes = outbox_lost.bytes + l.bytes, at_ms = {now}" \
    " FROM {losses} WHERE dest = l.name AND " entry ";"

/* ... else into a new one; `entry` selects the extended one. */
#define DROP_RECORD(why, entry) \
    "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms)" \
    " SELECT l.name, l.lo, l.hi, l.n, l.bytes, '" why "', {now}" \
    " FROM {losses} WHERE NOT EXISTS (SELECT 1" \
    "  FROM outbox_lost WHERE dest = l.name AND " entry ");"

/* Into the entry that sums up its reason: what is deleted needs no name. */
#define DROP_SUM_UP(why) \
    "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)" \
    " SELECT l.name, l.lo, l.hi, l.n, l.bytes, '" why "', {now}, 0" \
    " FROM {losses} WHERE true{merge};"

/* Expands these parts (sql_parts.h) in place: {count}, the statement that counts
 * the rows in the cursors of `lane`; {losses}, a subquery for the macros above;
 * and {delete}, the statement that deletes the rows.  Then the common parts. */
void postbag__drop_expand(
    char *sql, size_t size, const char *rows, const char *lane);

#endif
