/* SPDX-License-Identifier: MIT */
/*
 * The table is keyed by the end of each range, so that a range grows, and a
 * reader finds a row, by a seek.  The sum of n is what was counted, so a range
 * that comes a second time adds to its entry.  Triggers bound the table, since
 * those of limits add to it in anybody's transaction.  Any thread, on its own
 * connection.
 */
#include "outbox/lost_store.h"

#include <stddef.h>
#include <string.h>

#include "db/db.h"
#include "schema/drop_sql.h"

#define TOO_WIDE \
    "FROM outbox_lost WHERE dest = ?1 AND " POSTBAG__LOST_IS_TOO_WIDE

static const struct stmt_plan plan[] = {
    {offsetof(struct lost_store, grow),
        "UPDATE outbox_lost SET hi = ?3, n = n + ?4, bytes = bytes + ?5,"
        " at_ms = ?7 WHERE dest = ?1 AND hi = ?2 - 1 AND reason = ?6"
        " AND exact AND ?8"},
    {offsetof(struct lost_store, add),
        "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)" DROP_MERGE},
    {offsetof(struct lost_store, too_wide),
        "SELECT 1 " TOO_WIDE " AND hi > ?2 AND lo <= ?3"},
};
enum { STATEMENTS = sizeof(plan) / sizeof(plan[0]) };

int postbag__lost_open(struct lost_store *l, struct db *db, const char *dest)
{
    memset(l, 0, sizeof(*l));
    l->db = db;
    l->dest = dest;
    return postbag__prepare_all(db, l, plan, STATEMENTS);
}

void postbag__lost_close(struct lost_store *l)
{
    postbag__finalize_all(l, plan, STATEMENTS);
}

static int run(struct lost_store *l, struct stmt *s, const struct lost *lost,
    const char *reason, int64_t at_ms)
{
    postbag__bind_text(s, 1, l->dest);
    postbag__bind_i64(s, 2, lost->lo);
    postbag__bind_i64(s, 3, lost->hi);
    postbag__bind_i64(s, 4, lost->n);
    postbag__bind_i64(s, 5, lost->bytes);
    postbag__bind_text(s, 6, reason);
    postbag__bind_i64(s, 7, at_ms);
    postbag__bind_i64(
        s, 8, !lost->is_replay && lost->n == lost->hi - lost->lo + 1);
    return postbag__run(s);
}

int postbag__lost_note(struct lost_store *l, const struct lost *lost,
    const char *reason, int64_t at_ms)
{
    int err = run(l, &l->grow, lost, reason, at_ms);

    if (err != POSTBAG_OK || postbag__changes(l->db) != 0)
        return err;
    return run(l, &l->add, lost, reason, at_ms);
}

/* Damage must not keep the relay from starting, or from saving its cursor. */
int postbag__lost_is_too_wide(struct lost_store *l, int64_t after, int64_t upto)
{
    int found = postbag__has_row(POSTBAG__BIND(
        &l->too_wide, SQL_TEXT(l->dest), SQL_INT(after), SQL_INT(upto)));

    return found == POSTBAG_ECORRUPT ? 0 : found;
}

int postbag__lost_correct(struct lost_store *l)
{
    int err = SQL_RUN(l->db,
        "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)"
        " SELECT dest, lo, hi, n, bytes, reason, at_ms, 0 " TOO_WIDE DROP_MERGE,
        SQL_TEXT(l->dest));

    return err == POSTBAG_OK
               ? SQL_RUN(l->db, "DELETE " TOO_WIDE, SQL_TEXT(l->dest))
               : err;
}
