/* SPDX-License-Identifier: MIT */
/* Tests which rows a newer row replaces, and that the ledger stays correct. */
#include "outbox/coalesce_store.h"

#include <sqlite3.h>

#include "schema/schema.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static struct tempdb t;
static struct db db;
static struct dest store;

static int set_up(void **state)
{
    (void)state;
    tempdb_make_outbox(&t);
    assert_ok(postbag__db_open(&db, t.path, DB_WRITE, DB_NORMAL, 0));
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    store = (struct dest){.db = &db, .name = "main"};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    postbag__db_close(&db);
    tempdb_remove(&t);
    return 0;
}

/* `values` is SQL for the columns coalesce, key, priority and dest. */
static void put(const char *values)
{
    sql_run(t.app,
        "INSERT INTO outbox(topic, payload, coalesce, key, priority, dest)"
        " VALUES ('t', 'xyz', %s)",
        values);
}

static const char *rows(void)
{
    return sql_text(t.app,
        "SELECT group_concat(seq) FROM (SELECT seq FROM outbox"
        " ORDER BY seq)");
}

/* Returns the ledger of one lane as text: the settled rows, the settled bytes,
 * the dropped rows and the passed rows. The destination's entry in outbox_lost
 * follows. */
static const char *ledger_text(const char *dest, int lane)
{
    return sql_text(t.app,
        "SELECT settled_rows, settled_bytes, dropped, passed,"
        " ifnull((SELECT lo || '-' || hi || ' ' || n || ' ' || bytes || ' '"
        "  || reason FROM outbox_lost l WHERE l.dest = c.dest), '')"
        " FROM outbox_cursor c WHERE dest = '%s' AND lane = %d",
        dest, lane);
}

/* Checks that the ledger's pending rows and bytes match the log, and that
 * outbox_lost records every dropped row. */
static void expect_balance(void)
{
    assert_int_equal(
        sql_get(t.app, "SELECT count(*) FROM (SELECT sum(settled_rows) AS n"
                       "  FROM outbox_cursor GROUP BY dest)"
                       " WHERE n <> (SELECT max(seq) - count(*) FROM outbox)"),
        0);
    assert_int_equal(
        sql_get(t.app,
            "SELECT count(*) FROM (SELECT sum(settled_bytes) AS n"
            "  FROM outbox_cursor GROUP BY dest) WHERE n <>"
            " (SELECT bytes FROM outbox_sum ORDER BY seq DESC LIMIT 1)"
            " - (SELECT ifnull(sum(length(topic) + length(payload)), 0)"
            "  FROM outbox WHERE seq <= (SELECT max(seq) FROM outbox_sum))"),
        0);
    assert_int_equal(
        sql_get(t.app,
            "SELECT count(*) FROM outbox_dest d WHERE"
            " (SELECT sum(dropped) FROM outbox_cursor WHERE dest = d.name)"
            " <> (SELECT ifnull(sum(n), 0) FROM outbox_lost"
            "  WHERE dest = d.name)"),
        0);
}

CASE(test_only_the_newest_of_a_thousand_coalescing_rows_is_kept)
{
    (void)sql_repeat(t.app, 1000,
        "INSERT INTO outbox(topic, payload, coalesce) VALUES ('t', 'xyz', "
        "'temp')");
    assert_string_equal(rows(), "1000");
    assert_int_equal(sql_get(t.app, "SELECT count(*) FROM outbox_lost"), 2);
    /* The 999 replaced rows had 3996 bytes, but settled_bytes is only 12. It
     * counts a replaced row only if the running total of bytes in outbox_sum
     * already includes that row. That total is written every 256 rows, so three
     * times here. Each time, it added the only row in the outbox, of 4
     * bytes. */
    assert_string_equal(
        ledger_text("main", 0), "999|12|999|0|1-999 999 3996 coalesced");
    assert_string_equal(ledger_text("cloud", 0), ledger_text("main", 0));
    expect_balance();
}

CASE(test_rows_without_a_matching_coalesce_value_are_kept)
{
    put("NULL, NULL, 0, NULL");
    put("NULL, NULL, 0, NULL");
    put("'temp', NULL, 0, NULL");
    put("'other', NULL, 0, NULL");
    assert_string_equal(rows(), "1,2,3,4");
    assert_string_equal(ledger_text("main", 0), "0|0|0|0|");
}

CASE(test_only_rows_with_matching_key_priority_and_dest_are_replaced)
{
    static const char *const others[] = {"'c', 'k', 0, NULL",
        "'c', NULL, 1, NULL", "'c', NULL, 0, NULL", "'c', NULL, 0, 'cloud'"};

    for (size_t i = 0; i < COUNT(others); i++)
        put(others[i]);
    put("'c', NULL, 0, 'main'");
    assert_string_equal(rows(), "1,2,3,4,5");
    /* A row for all destinations replaces rows for a single destination. */
    put("'c', NULL, 0, NULL");
    assert_string_equal(rows(), "1,2,6");
    assert_string_equal(ledger_text("main", 0), "3|0|2|1|3-5 2 8 coalesced");
    assert_string_equal(ledger_text("cloud", 0), "3|0|2|1|3-4 2 8 coalesced");
    put("'c', 'k', 0, NULL");
    put("'c', NULL, 1, NULL");
    assert_string_equal(rows(), "6,7,8");
    assert_string_equal(ledger_text("main", 1), "1|0|1|0|1-5 4 16 coalesced");
    expect_balance();
}

CASE(test_reserved_rows_are_not_replaced)
{
    put("'c', NULL, 0, NULL");
    put("'c', NULL, 1, NULL");
    sql_run(t.app, "UPDATE outbox_cursor SET sent_hi = 1"
                   " WHERE lane = 0 AND dest = 'cloud'");
    put("'c', NULL, 0, NULL");
    put("'c', NULL, 1, NULL");
    assert_string_equal(rows(), "1,3,4");
    put("'c', NULL, 0, NULL");
    assert_string_equal(rows(), "1,4,5");
    expect_balance();
}

CASE(test_rollback_restores_the_replaced_row)
{
    put("'c', NULL, 0, NULL");
    sql_run(t.app, "BEGIN IMMEDIATE");
    put("'c', NULL, 0, NULL");
    assert_string_equal(rows(), "2");
    sql_run(t.app, "ROLLBACK");
    assert_string_equal(rows(), "1");
    assert_string_equal(ledger_text("main", 0), "0|0|0|0|");
}

/* In SQLite, the OR IGNORE or OR REPLACE of an INSERT overrides the conflict
 * clauses inside its triggers. The trigger that coalesces rows must work in
 * spite of that. */
CASE(test_coalescing_works_under_insert_or_ignore_and_insert_or_replace)
{
    for (int i = 0; i < 4; i++) {
        sql_run(t.app, "INSERT OR IGNORE INTO outbox(topic, payload, coalesce)"
                       " VALUES ('t', 'xyz', 'c')");
        sql_run(t.app, "INSERT OR REPLACE INTO outbox(topic, payload, coalesce)"
                       " VALUES ('t', 'xyz', 'c')");
    }
    assert_string_equal(ledger_text("main", 0), "7|0|7|0|1-7 7 28 coalesced");
    expect_balance();
}

CASE(test_coalescing_works_within_a_multi_row_insert)
{
    sql_run(t.app,
        "INSERT INTO outbox(topic, payload, coalesce)"
        " WITH RECURSIVE n(i) AS"
        "  (VALUES (0) UNION ALL SELECT i + 1 FROM n WHERE i < 899)"
        " SELECT 't', iif(i %% 7, 'xyz', zeroblob(5000)), i %% 3 FROM n");
    assert_string_equal(rows(), "898,899,900");
    expect_balance();
}

/* ---- the relay's queries ---- */

CASE(test_query_finds_a_newer_row_that_replaces_a_given_row)
{
    put("'c', NULL, 0, NULL");
    put("NULL, NULL, 0, NULL");
    assert_int_equal(postbag__coalesce_newer(&store, 1), 0);
    sql_run(t.app, "UPDATE outbox_cursor SET sent_hi = 9");
    put("'c', NULL, 1, NULL");
    put("'c', 'k', 0, NULL");
    put("'c', NULL, 0, 'cloud'");
    put("NULL, NULL, 0, NULL");
    assert_int_equal(postbag__coalesce_newer(&store, 1), 0);
    assert_int_equal(postbag__coalesce_newer(&store, 2), 0);
    put("'c', NULL, 0, 'main'");
    assert_int_equal(postbag__coalesce_newer(&store, 1), 1);
    assert_int_equal(postbag__coalesce_newer(&store, 7), 0);
    assert_int_equal(postbag__coalesce_newer(&store, 8), 0);
}

static void hold(int seq, const char *state)
{
    sql_run(t.app,
        "INSERT INTO outbox_held(dest, seq, state, id, topic, payload, key,"
        " priority, retain, created_ms, coalesce) SELECT 'main', seq, '%s',"
        " id, topic, payload, key, priority, retain, created_ms, coalesce"
        " FROM outbox WHERE seq = %d",
        state, seq);
}

CASE(test_coalescing_queries_match_a_held_row_with_its_replacement)
{
    int64_t seq = 0;

    sql_run(t.app, "UPDATE outbox_cursor SET sent_hi = 9");
    put("'c', NULL, 0, NULL");
    put("'d', NULL, 0, NULL");
    hold(1, "retry");
    hold(2, "retry");
    assert_int_equal(postbag__coalesce_newer_than_held(&store, 1), 0);
    put("'c', NULL, 0, NULL");
    assert_int_equal(postbag__coalesce_newer_than_held(&store, 1), 1);
    assert_int_equal(postbag__coalesce_newer_than_held(&store, 2), 0);
    assert_int_equal(postbag__coalesce_older_held(&store, 3, &seq), 1);
    assert_int_equal(seq, 1);
    assert_int_equal(postbag__coalesce_older_held(&store, 2, &seq), 0);
    sql_run(t.app, "UPDATE outbox_held SET replay = 1 WHERE seq = 1");
    assert_int_equal(postbag__coalesce_older_held(&store, 3, &seq), 0);
    sql_run(t.app, "UPDATE outbox_held SET replay = 0, state = 'dead'"
                   " WHERE seq = 1");
    assert_int_equal(postbag__coalesce_older_held(&store, 3, &seq), 0);
    /* A newer held row replaces an older one, unless the newer row is dead. */
    hold(3, "dead");
    assert_int_equal(postbag__coalesce_newer_than_held(&store, 1), 0);
    sql_run(t.app, "UPDATE outbox_held SET state = 'behind' WHERE seq = 3");
    put("NULL, NULL, 0, NULL");
    sql_run(t.app, "DELETE FROM outbox WHERE seq = 3");
    assert_int_equal(postbag__coalesce_newer_than_held(&store, 1), 1);
}

int main(void)
{
    return run_cases();
}
