/* SPDX-License-Identifier: MIT */
/* See sql_guard.h. */
#include "disk/sql_guard.h"

#include <assert.h>

#include "base/lesser.h"
#include "db/write_turn.h"
#include "disk/disk_space.h"
#include "disk/room.h"
#include "disk/spare.h"
#include "schema/fragments.h"
#include "schema/meta_keys.h"

/* A safety margin that is subtracted from the allowance.  It leaves space for the
 * pages of other tables, and for the unused part of the last row's page. */
enum { SLACK_BYTES = 16 * 1024 };

/* ---- the trigger; databases store its text, so it must not change ---- */

/* clang-format off */
/* SQL: two upper bounds for the file space that all rows put so far can take.  n is
 * the number of rows, and b is their total size in bytes.
 * - `small` suits small rows.  It assumes that each row wastes as much space as it
 *   uses.
 * - `large` suits large rows.  It assumes that each row wastes half a page. */
#define PAGE_BOUNDS \
    "(SELECT 2 * b + 128 * n AS small, b + 2176 * n AS large FROM" \
    " (SELECT " POSTBAG__BYTES_PUT("") " AS b," \
    " (SELECT ifnull(max(seq), 0) FROM outbox) AS n LIMIT 1))"

#define ALLOWANCE_LEFT \
    "(SELECT max(value - iif(key = '" META_ROOM_SMALL "', small, large))" \
    " FROM " PAGE_BOUNDS " CROSS JOIN outbox_meta" \
    " WHERE key IN ('" META_ROOM_SMALL "', '" META_ROOM_LARGE "'))"

/* SQL: the total size of a new row's text columns, other than topic and payload.
 *
 * PAGE_BOUNDS assumes 64 bytes per row for these columns.  If a row has more, the
 * trigger subtracts the whole of EXTRA_BYTES from the allowance.  For other rows
 * the trigger skips that subtraction, which saves a write. */
#define EXTRA_BYTES \
    "length(CAST(ifnull(NEW.headers, '') || ifnull(NEW.key, '')" \
    " || ifnull(NEW.type, '') || ifnull(NEW.content_type, '')" \
    " || ifnull(NEW.coalesce, '') AS BLOB))"

/* Refuses a row that exceeds the allowance: the bytes that plain SQL may still
 * insert.  Urgent rows may exceed it by half of SLACK_BYTES, so bulk rows cannot
 * shut them out. */
#define CHECK_ALLOWANCE \
    " UPDATE outbox_meta" \
    " SET value = value - iif(key = '" META_ROOM_SMALL "', 2, 1) *" \
    " " EXTRA_BYTES \
    " WHERE " EXTRA_BYTES " > 64 AND key IN ('" META_ROOM_SMALL "'," \
    " '" META_ROOM_LARGE "');" \
    " SELECT RAISE(ABORT, 'postbag: outbox is full: the file system" \
    " has no room for this much at once')" \
    " WHERE length(CAST(NEW.payload AS BLOB))" \
    " BETWEEN iif(NEW.priority > 0, 8192, 1) + " ALLOWANCE_LEFT \
    " AND (SELECT value FROM outbox_meta WHERE key = '" META_MAX_PAYLOAD "');"

/* The trigger skips rows from postbag_put, because that function checks the space
 * itself.  The column `boot` shows that a row comes from another writer: plain SQL
 * leaves it NULL, and the Python and Node clients set its ninth byte to zero. */
#define CREATE_GUARD \
    "CREATE TRIGGER " POSTBAG__ROOM_GUARD " BEFORE INSERT ON outbox" \
    " WHEN ifnull(substr(NEW.boot, 9, 1) = x'00', 1) BEGIN"

static const char *const triggers[] = {
    [GUARD_OFF] = "",
    [GUARD_METERED] = CREATE_GUARD CHECK_ALLOWANCE " END",
    [GUARD_URGENT] = CREATE_GUARD
        " SELECT RAISE(ABORT, 'postbag: outbox is full: no more than"
        " min_free_bytes and the reserve for priority 1 to 3 are free on the"
        " file system') WHERE NEW.priority = 0;" CHECK_ALLOWANCE " END",
    [GUARD_CLOSED] = CREATE_GUARD
        " SELECT RAISE(ABORT, 'postbag: outbox is full: no more than"
        " min_free_bytes are free on the file system'); END",
};
/* clang-format on */

/* ---- the trigger's state, and how many bytes it admits ---- */

void postbag__sql_guard_forget(struct disk_space *space)
{
    space->guard = GUARD_UNKNOWN;
}

/* Returns the state that the trigger should have.  Once the state is GUARD_CLOSED,
 * it stays so until some extra space is free.  Otherwise the state could switch
 * back and forth, and each switch costs a write. */
static enum guard_state wanted_state(const struct disk_space *space)
{
    const struct room *r = &space->room;
    int64_t stay =
        space->guard == GUARD_CLOSED ? postbag__room_hysteresis(r) : 0;

    if (space->level != SPACE_FULL)
        return space->sure_bytes >= 0 ? GUARD_METERED : GUARD_OFF;
    return postbag__room_is_below(r, stay - room_reserve(r)) ? GUARD_CLOSED
                                                             : GUARD_URGENT;
}

static int is_metered(enum guard_state state)
{
    return state == GUARD_METERED || state == GUARD_URGENT;
}

/* Returns the allowance: how many bytes plain SQL may insert.  It is the
 * smaller of two limits:
 * - The space that is certain to be available (sure_bytes), minus a margin.
 * - The space for bulk rows (bulk_bytes), plus about one message of the maximum
 *   size.  So the last bulk row may use some of the space that is kept for
 *   urgent messages, as it may with postbag_put. */
static int64_t allowance(const struct disk_space *space)
{
    return lesser(
        space->sure_bytes - db_scale(SLACK_BYTES, space->room.page_size),
        greater(space->bulk_bytes, 0) + space->room.max_payload + SLACK_BYTES);
}

/* Returns 1 if the allowance (the bytes that plain SQL may insert) must be renewed, 0
 * if not, or an error.  A renewal costs a write.  So it normally waits until half of
 * the allowance is used, or until a large message would be refused. */
static int needs_renewal(const struct disk_space *space)
{
    int64_t wanted = allowance(space);
    /* The remaining allowance, which the trigger checks.  PAGE_BOUNDS has two
     * estimates of the space used, and `left` is based on whichever leaves more. */
    int64_t left = 0;
    /* What remains according to the estimate that suits small rows. */
    int64_t small = 0;
    int err = SQL_GET(space->db,
        "SELECT " ALLOWANCE_LEFT ", value - small FROM " PAGE_BOUNDS
        " LEFT JOIN outbox_meta ON key = '" META_ROOM_SMALL "'",
        SQL_TO(&left), SQL_TO(&small));

    if (err != POSTBAG_OK)
        return err;
    /* Renew if the remaining allowance, `left`, is more than the disk now permits.
     *
     * Also renew if `small` is low, even while `left` is high.  This happens after
     * large rows, because the estimate behind `small` counts each byte of every row
     * twice.  The other estimate charges half a page per row, so a batch of small
     * rows would quickly use up `left`.  Without a renewal, that batch could be
     * refused again and again. */
    if (left > wanted + SLACK_BYTES ||
        small < lesser(wanted / 4, wanted - SLACK_BYTES))
        return 1;
    return left < wanted - SLACK_BYTES &&
           (left < wanted / 2 || left < space->room.max_payload);
}

static int write_state(
    struct disk_space *space, enum guard_state state, int64_t allowed_bytes)
{
    struct db *db = space->db;

    /* allowed_bytes is exact only if no other writer has used space since the
     * measurement.  So the caller must have held the write lock since then. */
    assert(postbag__in_transaction(db));
    assert(state != GUARD_UNKNOWN);
    /* A needless change of the schema would end the inbox's run
     * (inbox/withdrawal/position.h). */
    int found = state == space->guard
                    ? 1
                    : SQL_FIND(db, "SELECT 1 FROM sqlite_schema WHERE sql = ?1",
                          SQL_TEXT(triggers[state]));
    int err = found < 0 ? found : POSTBAG_OK;
    if (found == 0)
        err = postbag__exec(db,
            "DROP TRIGGER IF EXISTS " POSTBAG__ROOM_GUARD ";"
            "DELETE FROM outbox_meta"
            " WHERE key IN ('" META_ROOM_SMALL "', '" META_ROOM_LARGE "')");
    if (err == POSTBAG_OK && found == 0)
        err = postbag__exec(db, triggers[state]);
    if (err != POSTBAG_OK || !is_metered(state))
        return err;
    /* Store a limit for each of the two estimates in PAGE_BOUNDS, `small` and
     * `large`.  Each estimate may rise by allowed_bytes from its current value.
     *
     * If the page size exceeds DB_USUAL_PAGE_BYTES, rows can take up to twice the
     * space that `large` estimates.  So `large` may then rise by only half of
     * allowed_bytes. */
    return SQL_RUN(db,
        "REPLACE INTO outbox_meta SELECT column1,"
        " iif(column1 = '" META_ROOM_SMALL "', ?1 + small, ?2 + large)"
        " FROM " PAGE_BOUNDS ", (VALUES ('" META_ROOM_SMALL "'),"
        " ('" META_ROOM_LARGE "'))",
        SQL_INT(allowed_bytes),
        SQL_INT(space->room.page_size > DB_USUAL_PAGE_BYTES ? allowed_bytes / 2
                                                            : allowed_bytes));
}

/* Measures the free space again under the write lock, and only then stores how
 * many bytes plain SQL may insert.  Without the lock, another writer could use up
 * the space between these two steps. */
int postbag__sql_guard_step(
    struct disk_space *space, int64_t now_us, int has_changed)
{
    enum guard_state state = wanted_state(space);
    int must_write = state != space->guard;

    if (!must_write && is_metered(state) && has_changed)
        must_write = needs_renewal(space);
    if (must_write != 1)
        return must_write;
    int err = postbag__turn_begin(space->db, space->shared, DB_NORMAL,
        state == GUARD_OFF ? 0 : TURN_POLL_MS);
    if (err != POSTBAG_OK)
        return err;
    if (is_metered(state))
        err = postbag__disk_space_measure_now(space, now_us);
    state = wanted_state(space);
    if (err == POSTBAG_OK)
        err = write_state(space, state, allowance(space));
    err = postbag__turn_end(space->db, space->shared, err);
    if (err == POSTBAG_OK)
        space->guard = state;
    return err;
}

int postbag__sql_guard_stop(struct disk_space *space)
{
    struct room *r = &space->room;
    enum guard_state state = GUARD_OFF;
    int64_t growth;
    int err;

    if (space->guard <= GUARD_OFF)
        return POSTBAG_OK;
    err = postbag__turn_begin(space->db, space->shared, DB_NORMAL, 0);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__room_measure(r);
    growth = postbag__spare_growth_limit(r);
    if (postbag__room_is_short(r) && growth > 0)
        state = GUARD_METERED;
    if (err == POSTBAG_OK)
        err = write_state(space, state,
            growth + r->free_page_bytes + lesser(r->ahead_bytes, 0) -
                SLACK_BYTES);
    err = postbag__turn_end(space->db, space->shared, err);
    if (err == POSTBAG_OK)
        space->guard = state;
    return err;
}
