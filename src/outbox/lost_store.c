/* SPDX-License-Identifier: MIT */
/*
 * The table is keyed by the end of each range, so that a range grows, and a
 * reader finds a row, by a seek.  The sum of n is what was counted, so a range
 * that comes a second time adds to its entry.  Triggers bound the table, since
 * those of limits add to it in anybody's transaction.  Any thread, on its own
 * connection.
 */
#include "outbox/lost_store.h"

#define TOO_WIDE \
    "FROM outbox_lost WHERE dest = ?1 AND " POSTBAG__LOST_IS_TOO_WIDE

int postbag__lost_note(const struct dest *d, const struct lost *lost,
    const char *reason, int64_t at_ms)
{
    int is_exact = !lost->is_replay && lost->n == lost->hi - lost->lo + 1;
    int err = SQL_RUN(d->db,
        "UPDATE outbox_lost SET hi = ?3, n = n + ?4, bytes = bytes + ?5,"
        " at_ms = ?7 WHERE dest = ?1 AND hi = ?2 - 1 AND reason = ?6"
        " AND exact AND ?8",
        SQL_TEXT(d->name), SQL_INT(lost->lo), SQL_INT(lost->hi),
        SQL_INT(lost->n), SQL_INT(lost->bytes), SQL_TEXT(reason),
        SQL_INT(at_ms), SQL_INT(is_exact));

    if (err != POSTBAG_OK || postbag__changes(d->db) != 0)
        return err;
    return SQL_RUN(d->db,
        "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)" DROP_MERGE,
        SQL_TEXT(d->name), SQL_INT(lost->lo), SQL_INT(lost->hi),
        SQL_INT(lost->n), SQL_INT(lost->bytes), SQL_TEXT(reason),
        SQL_INT(at_ms), SQL_INT(is_exact));
}

/* Damage must not keep the relay from starting, or from saving its cursor. */
int postbag__lost_is_too_wide(const struct dest *d, int64_t after, int64_t upto)
{
    int found =
        SQL_FIND(d->db, "SELECT 1 " TOO_WIDE " AND hi > ?2 AND lo <= ?3",
            SQL_TEXT(d->name), SQL_INT(after), SQL_INT(upto));

    return found == POSTBAG_ECORRUPT ? 0 : found;
}

int postbag__lost_correct(const struct dest *d)
{
    int err = SQL_RUN(d->db,
        "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)"
        " SELECT dest, lo, hi, n, bytes, reason, at_ms, 0 " TOO_WIDE DROP_MERGE,
        SQL_TEXT(d->name));

    return err == POSTBAG_OK
               ? SQL_RUN(d->db, "DELETE " TOO_WIDE, SQL_TEXT(d->name))
               : err;
}
