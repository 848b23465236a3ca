/* SPDX-License-Identifier: MIT */
/* See sql_guard.h. */
#include "maintenance/sql_guard.h"

#include "base/lesser.h"
#include "db/db.h"
#include "db/write_turn.h"
#include "outbox/spare.h"
#include "schema/fragments.h"
#include "schema/sql_parts.h"

/* For the pages of other tables, and the rest of the last row's page. */
enum { SLACK_BYTES = 16 * 1024 };

/* {pages}: two upper bounds for the pages of all rows so far.  A row wastes at
 * most its own size, and at most half a page.  The running total has only topics
 * and payloads, so {extra} is taken from the allowance.  That costs a write, and
 * the fixed part of a row's bound covers the first 64 bytes. */
static const struct sql_part parts[] = {
    /* the Python and Node clients mark their rows in the ninth byte */
    {"{create}",
        "CREATE TRIGGER " POSTBAG__ROOM_GUARD " BEFORE INSERT ON outbox"
        " WHEN ifnull(substr(NEW.boot, 9, 1) = x'00', 1) BEGIN"},
    {"{refuse}", " SELECT RAISE(ABORT, 'postbag: outbox is full: no more than "
                 "min_free_bytes"},
    {"{if_bulk}",
        " and the reserve for priority 1 to 3 are free on the file system')"
        " WHERE NEW.priority = 0;"},
    /* urgent rows get half of the slack, so bulk cannot shut them out */
    {"{meter}",
        " UPDATE outbox_meta"
        " SET value = value - iif(key = 'room_small', 2, 1) * {extra}"
        " WHERE {extra} > 64 AND key IN ('room_small', 'room_large');"
        " SELECT RAISE(ABORT, 'postbag: outbox is full: the file system"
        " has no room for this much at once')"
        " WHERE length(CAST(NEW.payload AS BLOB))"
        " BETWEEN iif(NEW.priority > 0, 8192, 1) + ({left})"
        " AND (SELECT value FROM outbox_meta WHERE key = 'max_payload');"},
    {"{left}", "SELECT max(value - iif(key = 'room_small', small, large))"
               " FROM {pages} CROSS JOIN outbox_meta"
               " WHERE key IN ('room_small', 'room_large')"},
    {"{pages}", "(SELECT 2 * b + 128 * n AS small, b + 2176 * n AS large FROM"
                " (SELECT {bytes_put} AS b, {put} AS n LIMIT 1))"},
    {"{extra}", "length(CAST(ifnull(NEW.headers, '') || ifnull(NEW.key, '')"
                " || ifnull(NEW.type, '') || ifnull(NEW.content_type, '')"
                " || ifnull(NEW.coalesce, '') AS BLOB))"},
    {NULL, NULL}};

static const char *const triggers[] = {
    [GUARD_OFF] = "",
    [GUARD_METERED] = "{create}{meter} END",
    [GUARD_URGENT] = "{create}{refuse}{if_bulk}{meter} END",
    [GUARD_CLOSED] = "{create}{refuse} are free on the file system'); END",
};

void postbag__sql_guard_init(struct sql_guard *g, struct disk_space *space)
{
    *g = (struct sql_guard){.space = space};
}

void postbag__sql_guard_close(struct sql_guard *g)
{
    postbag__finish(&g->left);
}

void postbag__sql_guard_forget(struct sql_guard *g)
{
    g->state = GUARD_UNKNOWN;
}

/* Each change is a write, so it stays closed for an eighth longer. */
static enum guard_state wanted_state(const struct sql_guard *g)
{
    const struct room *r = &g->space->room;
    int64_t stay = g->state == GUARD_CLOSED ? r->min_free_bytes / 8 : 0;

    if (g->space->level != SPACE_FULL)
        return g->space->sure_bytes >= 0 ? GUARD_METERED : GUARD_OFF;
    return postbag__room_is_below(r, stay - room_reserve(r)) ? GUARD_CLOSED
                                                             : GUARD_URGENT;
}

static int is_metered(enum guard_state state)
{
    return state == GUARD_METERED || state == GUARD_URGENT;
}

/* As with postbag_put, only the last bulk row may reach into the reserve. */
static int64_t allowance(const struct disk_space *space)
{
    return lesser(space->sure_bytes - SLACK_BYTES,
        greater(space->bulk_bytes, 0) + space->room.max_payload + SLACK_BYTES);
}

/* Each renewal is a write, so it waits until half is used, or until a large
 * message would be refused.  Large rows use up the bound for small ones first,
 * and a refused batch of those would never cause a renewal.
 * Returns 1, 0 or an error. */
static int needs_renewal(struct sql_guard *g)
{
    const struct disk_space *space = g->space;
    int64_t wanted = allowance(space);
    int64_t left;
    int64_t small;
    int err = POSTBAG_OK;

    if (g->left.handle == NULL)
        err = postbag__prepare(space->db, &g->left,
            SQL_WITH(parts, "SELECT ({left}), value - small FROM {pages}"
                            " LEFT JOIN outbox_meta ON key = 'room_small'"));
    if (err == POSTBAG_OK)
        err = postbag__only_row(&g->left);
    if (err != POSTBAG_OK)
        return err;
    left = postbag__col_i64(&g->left, 0);
    small = postbag__col_i64(&g->left, 1);
    postbag__reset(&g->left);
    if (left > wanted + SLACK_BYTES ||
        small < lesser(wanted / 4, wanted - SLACK_BYTES))
        return 1;
    return left < wanted - SLACK_BYTES &&
           (left < wanted / 2 || left < space->room.max_payload);
}

static int write_state(
    struct sql_guard *g, enum guard_state state, int64_t allowed_bytes)
{
    struct db *db = g->space->db;
    int err = POSTBAG_OK;

    if (state != g->state)
        err =
            postbag__exec(db, "DROP TRIGGER IF EXISTS " POSTBAG__ROOM_GUARD ";"
                              "DELETE FROM outbox_meta WHERE key IN "
                              "('room_small', 'room_large')");
    if (err == POSTBAG_OK && state != g->state)
        err = postbag__exec(db, SQL_WITH(parts, triggers[state]));
    if (err != POSTBAG_OK || !is_metered(state))
        return err;
    return SQL_RUN(db,
        SQL_WITH(parts,
            "REPLACE INTO outbox_meta SELECT column1,"
            " ?1 + iif(column1 = 'room_small', small, large)"
            " FROM {pages}, (VALUES ('room_small'), ('room_large'))"),
        SQL_INT(allowed_bytes));
}

/* The allowance is right only if it is measured under the write lock. */
int postbag__sql_guard_step(
    struct sql_guard *g, int64_t now_us, int has_changed)
{
    struct disk_space *space = g->space;
    enum guard_state state = wanted_state(g);
    int err = state != g->state;

    if (err == 0 && is_metered(state) && has_changed)
        err = needs_renewal(g);
    if (err != 1)
        return err;
    err = postbag__turn_begin(space->db, space->shared, DB_NORMAL,
        state == GUARD_OFF ? 0 : TURN_POLL_MS);
    if (err != POSTBAG_OK)
        return err;
    if (is_metered(state))
        err = postbag__disk_space_measure_now(space, now_us);
    state = wanted_state(g);
    if (err == POSTBAG_OK)
        err = write_state(g, state, allowance(space));
    err = postbag__turn_end(space->db, space->shared, err);
    if (err == POSTBAG_OK)
        g->state = state;
    return err;
}

int postbag__sql_guard_stop(struct sql_guard *g)
{
    struct disk_space *space = g->space;
    struct room *r = &space->room;
    enum guard_state state = GUARD_OFF;
    int64_t growth;
    int err;

    if (g->state <= GUARD_OFF)
        return POSTBAG_OK;
    err = postbag__turn_begin(space->db, space->shared, DB_NORMAL, 0);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__room_measure(r);
    growth = postbag__spare_growth_limit(r);
    if (postbag__room_is_short(r) && growth > 0)
        state = GUARD_METERED;
    if (err == POSTBAG_OK)
        err = write_state(g, state,
            growth + r->free_page_bytes + lesser(r->ahead_bytes, 0) -
                SLACK_BYTES);
    err = postbag__turn_end(space->db, space->shared, err);
    if (err == POSTBAG_OK)
        g->state = state;
    return err;
}
