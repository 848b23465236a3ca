/* SPDX-License-Identifier: MIT */
/* Tests the limits on pending rows and bytes. They apply to plain SQL too. */
#include "outbox/limit_store.h"

#include <sqlite3.h>

#include "schema/schema.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct tempdb *t, name)

static int set_up(void **state)
{
    static struct tempdb t;

    tempdb_make_outbox(&t);
    *state = &t;
    return 0;
}

static int tear_down(void **state)
{
    tempdb_remove(*state);
    return 0;
}

static void set(struct tempdb *t, uint32_t max_rows, uint32_t max_bytes)
{
    const struct limits l = {.max_rows = max_rows, .max_bytes = max_bytes};
    struct db db;

    assert_ok(postbag__db_open(&db, t->path, DB_WRITE, DB_NORMAL, 0));
    assert_ok(postbag__limits_set(&db, &l));
    postbag__db_close(&db);
}

/* Puts `count` messages of 10 bytes each: 1 of topic and 9 of payload. */
static void put_some(struct tempdb *t, int priority, int count)
{
    sql_run(t->app,
        "INSERT INTO outbox(topic, payload, priority)"
        " WITH RECURSIVE n(i) AS"
        "  (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 't', iif(i %% 2, zeroblob(9), '123456789'), %d FROM n",
        count, priority);
}

/* Puts urgent messages, which may use the whole limit. */
static void put(struct tempdb *t, int count)
{
    put_some(t, 1, count);
}

static void expect_full(struct tempdb *t, const char *verb, const char *text)
{
    sql_fails(t->app, text,
        "%s INTO outbox(topic, payload, priority) VALUES ('t', '', 1)", verb);
}

/* Updates the ledger as a relay does after it has settled `count` messages of
 * 10 bytes each. */
static void settle(struct tempdb *t, const char *dest, int lane, int count)
{
    sql_run(t->app,
        "UPDATE outbox_cursor SET settled_rows = settled_rows + %d,"
        " settled_bytes = settled_bytes + %d WHERE dest = '%s' AND lane = %d",
        count, 10 * count, dest, lane);
}

CASE(test_insert_is_refused_while_pending_rows_are_at_max_rows)
{
    static const char full[] =
        "postbag: outbox is full: max_rows (300) messages wait";

    set(t, 300, 0);
    put(t, 300);
    expect_full(t, "INSERT", full);
    expect_full(t, "INSERT OR IGNORE", full);
    expect_full(t, "INSERT OR REPLACE", full);
    /* A settled row in any lane frees space for exactly one row. */
    settle(t, "main", 0, 1);
    put(t, 1);
    expect_full(t, "INSERT", full);
    settle(t, "main", 3, 2);
    put(t, 2);
    expect_full(t, "INSERT", full);
    /* If only some of a statement's rows would fit, it inserts none. */
    settle(t, "main", 0, 5);
    sql_fails(t->app, full,
        "INSERT INTO outbox(topic, payload, priority)"
        " SELECT 't', '', 1 FROM outbox LIMIT 6");
    put(t, 5);
}

CASE(test_insert_is_refused_while_pending_bytes_are_at_max_bytes)
{
    static const char full[] =
        "postbag: outbox is full: max_bytes (2991) bytes wait";

    /* The trigger computes the pending bytes from two parts: a running total up to
     * row 256, stored in outbox_sum, and the sizes of the later rows. Put 300 rows,
     * so that both parts are used. */
    set(t, 0, 2991);
    put(t, 300);
    expect_full(t, "INSERT", full);
    settle(t, "main", 0, 1);
    put(t, 1);
    expect_full(t, "INSERT", full);
    settle(t, "main", 2, 300);
    /* While the backlog is below max_bytes, a message of any size is accepted, even
     * one that is larger than max_bytes. */
    sql_run(t->app, "INSERT INTO outbox(topic, payload, priority)"
                    " VALUES ('t', zeroblob(9999), 1)");
    expect_full(t, "INSERT", full);
}

CASE(test_max_rows_and_max_bytes_both_apply_when_both_are_set)
{
    set(t, 3, 20);
    put(t, 2);
    expect_full(t, "INSERT", "max_bytes (20)");
    set(t, 2, 40);
    expect_full(t, "INSERT", "max_rows (2)");
    set(t, 3, 40);
    put(t, 1);
}

static void expect_bulk_full(struct tempdb *t, const char *text)
{
    sql_fails(
        t->app, text, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
}

/* An eighth of the limit, rounded down, is kept for urgent rows. At least one
 * row is kept for them, unless the limit is 1. */
CASE(test_last_eighth_of_max_rows_is_kept_for_urgent_rows)
{
    static const struct {
        int limit, bulk;
    } all[] = {{1, 1}, {2, 1}, {5, 4}, {8, 7}, {15, 14}, {16, 14}, {300, 263}};
    char full[80];

    for (size_t i = 0; i < COUNT(all); i++) {
        set(t, (uint32_t)all[i].limit, 0);
        put_some(t, 0, all[i].bulk);
        (void)snprintf(full, sizeof(full),
            "outbox is full: max_rows (%d) messages wait, less an eighth",
            all[i].limit);
        expect_bulk_full(t, full);
        if (all[i].limit != all[i].bulk)
            put(t, all[i].limit - all[i].bulk);
        expect_bulk_full(t, full);
        expect_full(t, "INSERT", "wait");
        settle(t, "main", 0, all[i].limit);
    }
}

CASE(test_last_eighth_of_max_bytes_is_kept_for_urgent_rows)
{
    set(t, 0, 80);
    put_some(t, 0, 7);
    expect_bulk_full(t, "max_bytes (80) bytes wait, less an eighth");
    put_some(t, 3, 1);
    expect_full(t, "INSERT", "max_bytes (80) bytes wait");
}

CASE(test_limits_apply_to_the_backlog_of_the_slowest_destination)
{
    struct db db;

    assert_ok(postbag__db_borrow(&db, t->app, NULL));
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    postbag__db_give_back(&db);
    put(t, 4);
    set(t, 4, 0);
    settle(t, "main", 0, 4);
    expect_full(t, "INSERT", "max_rows");
    settle(t, "cloud", 0, 1);
    put(t, 1);
    set(t, 0, 41);
    put(t, 1);
    expect_full(t, "INSERT", "max_bytes");
}

/* Rows that were deleted before a destination was added must not count as
 * pending for it. Otherwise the outbox would stay full for ever. */
CASE(test_deleted_rows_do_not_count_as_pending_for_a_new_destination)
{
    struct db db;

    put(t, 600);
    /* This leaves gaps in the seqs, as when urgent rows are purged before older
     * bulk rows. */
    sql_run(t->app, "DELETE FROM outbox WHERE seq < 500 OR seq IN (505, 550)");
    assert_ok(postbag__db_borrow(&db, t->app, NULL));
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    postbag__db_give_back(&db);
    settle(t, "main", 0, 600);
    set(t, 100, 0);
    put(t, 1);
    expect_full(t, "INSERT", "max_rows");
    set(t, 0, 1011);
    put(t, 1);
    sql_run(t->app,
        "INSERT INTO outbox(topic, payload, priority) VALUES ('t', '', 1)");
    expect_full(t, "INSERT", "max_bytes");
}

CASE(test_held_and_dead_messages_do_not_count_against_the_limit)
{
    set(t, 2, 0);
    put(t, 2);
    sql_run(t->app,
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload,"
        "  priority, retain, created_ms)"
        " SELECT 'main', seq, iif(seq = 1, 'dead', 'retry'), id, topic,"
        "  payload, 0, 0, 1 FROM outbox");
    settle(t, "main", 0, 2);
    put(t, 2);
    expect_full(t, "INSERT", "max_rows");
}

CASE(test_insert_refused_at_the_limit_does_not_roll_back_the_transaction)
{
    set(t, 1, 0);
    put(t, 1);
    sql_run(t->app, "CREATE TABLE mine(x); BEGIN IMMEDIATE;"
                    "INSERT INTO mine VALUES (7)");
    expect_full(t, "INSERT", "max_rows");
    sql_run(t->app, "COMMIT");
    assert_int_equal(sql_get(t->app, "SELECT x FROM mine"), 7);
    assert_int_equal(sql_get(t->app, "SELECT count(*) FROM outbox"), 1);
}

CASE(test_full_outbox_allows_deletes_and_updates)
{
    set(t, 2, 1);
    put(t, 1);
    expect_full(t, "INSERT", "max_bytes");
    set(t, 2, 0);
    put(t, 1);
    expect_full(t, "INSERT", "max_rows");
    sql_run(t->app, "DELETE FROM outbox WHERE seq = 1;"
                    "UPDATE outbox_dest SET lease_until = 9");
    expect_full(t, "INSERT", "max_rows");
}

CASE(test_setting_the_same_limits_again_writes_nothing)
{
    int64_t before;

    set(t, 5, 50);
    before = sql_get(t->app, "PRAGMA data_version");
    set(t, 5, 50);
    assert_int_equal(sql_get(t->app, "PRAGMA data_version"), before);
    assert_string_equal(
        sql_text(t->app, "SELECT value FROM outbox_meta"
                         " WHERE key IN ('max_rows', 'max_bytes')"
                         " ORDER BY key DESC"),
        "5 50");
    set(t, 0, 0);
    assert_int_equal(sql_get(t->app, "SELECT count(*) FROM sqlite_schema"
                                     " WHERE name LIKE 'outbox_limit%%'"),
        0);
    put(t, 10);
}

/* An older library may have left a different trigger of the same name. */
CASE(test_setting_the_limits_replaces_an_outdated_limit_trigger)
{
    set(t, 1, 0);
    sql_run(t->app, "DROP TRIGGER outbox_limit_rows;"
                    "CREATE TRIGGER outbox_limit_rows BEFORE INSERT ON outbox"
                    " BEGIN SELECT 1; END");
    put(t, 1);
    set(t, 1, 0);
    expect_full(t, "INSERT", "max_rows");
}

int main(void)
{
    return run_cases();
}
