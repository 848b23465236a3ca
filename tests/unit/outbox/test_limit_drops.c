/* SPDX-License-Identifier: MIT */
/* Tests how a full outbox drops its oldest bulk rows and records them. */
#include <sqlite3.h>

#include "outbox/limit_store.h"
#include "schema/schema.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static struct tempdb t;
static struct db db;

static int set_up(void **state)
{
    (void)state;
    tempdb_make_outbox(&t);
    assert_ok(postbag__db_open(&db, t.path, DB_WRITE, DB_NORMAL, 0));
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    postbag__db_close(&db);
    tempdb_remove(&t);
    return 0;
}

/* Returns the lowest limit that lets bulk messages use `bulk` rows or bytes. An
 * eighth of each limit is kept for urgent messages. */
static uint32_t limit_for(uint32_t bulk)
{
    uint32_t urgent = bulk / 7;

    return bulk + (urgent == 0 && bulk > 1 ? 1 : urgent);
}

/* Sets overflow = drop_oldest. The limits are chosen so that bulk messages may
 * use `rows` rows and `bytes` bytes. 0 means no limit. */
static void set(uint32_t rows, uint32_t bytes)
{
    struct limits l = {
        .max_rows = limit_for(rows), .max_bytes = limit_for(bytes)};

    assert_ok(postbag__overflow_parse("drop_oldest", &l));
    assert_ok(postbag__limits_set(&db, &l));
}

/* Puts a message of `bytes` bytes, with optional further columns and values. */
static void put(int bytes, const char *columns, const char *values)
{
    sql_run(t.app,
        "INSERT INTO outbox(topic, payload%s)"
        " VALUES ('t', zeroblob(%d)%s)",
        columns, bytes - 1, values);
}

static void put_bulk(int count)
{
    assert_int_equal(
        sql_repeat(t.app, count,
            "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(9))"),
        count);
}

static void put_urgent(int count)
{
    for (int i = 0; i < count; i++)
        put(10, ", priority", ", 1");
}

static const char *rows(void)
{
    return sql_text(t.app, "SELECT group_concat(seq) FROM"
                           " (SELECT seq FROM outbox ORDER BY seq)");
}

static const char *lost(void)
{
    return sql_text(t.app, "SELECT dest, lo, hi, n, bytes, reason"
                           " FROM outbox_lost ORDER BY dest, hi");
}

static void reserve(int seq)
{
    sql_run(t.app, "UPDATE outbox_cursor SET sent_hi = %d WHERE lane = 0", seq);
}

/* Checks that the ledger's pending rows and bytes match the log, and that
 * outbox_lost records every dropped row. */
static void expect_balance(void)
{
    assert_string_equal(
        sql_text(t.app,
            "SELECT DISTINCT sum(settled_rows)"
            "  - (SELECT max(seq) - count(*) FROM outbox),"
            " sum(settled_bytes)"
            "  - (SELECT bytes FROM outbox_sum ORDER BY seq DESC LIMIT 1)"
            "  + (SELECT ifnull(sum(length(topic) + length(payload)), 0)"
            "   FROM outbox WHERE seq <= (SELECT max(seq) FROM outbox_sum)),"
            " sum(dropped) - (SELECT ifnull(sum(n), 0) FROM outbox_lost l"
            "  WHERE l.dest = c.dest) FROM outbox_cursor c GROUP BY dest"),
        "0|0|0");
}

CASE(test_full_outbox_drops_its_oldest_rows)
{
    set(5, 0);
    put_bulk(1000);
    assert_string_equal(rows(), "996,997,998,999,1000");
    assert_string_equal(lost(), "main|1|995|995|9950|limit");
    expect_balance();
}

CASE(test_full_outbox_drops_enough_bytes_for_a_new_put)
{
    set(0, 100);
    put_bulk(10);
    put(25, "", "");
    assert_string_equal(rows(), "4,5,6,7,8,9,10,11");
    put(5, "", "");
    assert_string_equal(rows(), "4,5,6,7,8,9,10,11,12");
    assert_string_equal(lost(), "main|1|3|3|30|limit");
    expect_balance();
}

/* To make room, the limit trigger first looks at only a few of the oldest rows.
 * Dropping those is not enough for this large put, so the trigger must look
 * further. The payloads are blobs, so the test also shows that a blob's bytes are
 * counted. */
CASE(test_large_put_drops_many_small_rows)
{
    set(0, 1000);
    put_bulk(100);
    put(500, "", "");
    assert_string_equal(lost(), "main|1|50|50|500|limit");
    put(9000, "", "");
    assert_string_equal(rows(), "102");
    put_bulk(1);
    assert_string_equal(rows(), "103");
    put_bulk(100);
    reserve(104);
    sql_fails(t.app, "postbag: outbox is full: max_bytes (1142) bytes wait",
        "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(60000))");
    expect_balance();
}

CASE(test_only_the_newest_row_is_kept_at_a_limit_of_one)
{
    set(1, 0);
    put_bulk(3);
    assert_string_equal(rows(), "3");
    expect_balance();
}

CASE(test_urgent_and_reserved_rows_are_not_dropped)
{
    set(4, 0);
    put_bulk(1);
    put_urgent(1);
    put_bulk(2);
    reserve(1);
    /* This row fits into the eighth of the limit that is kept for urgent rows,
     * so nothing is dropped. */
    put_urgent(1);
    assert_string_equal(rows(), "1,2,3,4,5");
    put_bulk(1);
    assert_string_equal(rows(), "1,2,4,5,6");
    put_urgent(1);
    assert_string_equal(rows(), "1,2,5,6,7");
    assert_string_equal(lost(), "main|3|4|2|20|limit");
    reserve(7);
    sql_fails(t.app, "postbag: outbox is full: max_rows (5) messages wait,",
        "INSERT OR IGNORE INTO outbox(topic, payload) VALUES ('t', '')");
    sql_fails(t.app, "postbag: outbox is full: max_rows (5) messages wait",
        "INSERT INTO outbox(topic, payload, priority) VALUES ('t', '', 1)");
    assert_string_equal(rows(), "1,2,5,6,7");
    expect_balance();
}

/* Bulk rows 1, 3 and 5 are dropped, and one entry in outbox_lost spans them.
 * The urgent rows 2 and 4 lie in that range, but must not be reported as
 * dropped. */
CASE(test_urgent_rows_between_dropped_rows_are_not_reported_as_dropped)
{
    set(6, 0);
    for (int i = 0; i < 3; i++) {
        put_bulk(1);
        put_urgent(1);
    }
    put_bulk(3);
    assert_string_equal(lost(), "main|1|5|3|30|limit");
    assert_string_equal(
        sql_text(t.app, "SELECT seq, state FROM outbox_status ORDER BY seq"),
        "2|pending 4|pending 6|pending 7|pending 8|pending 9|pending");
    expect_balance();
    sql_run(t.app, "UPDATE outbox_cursor SET acked = 4, sent_hi = 4"
                   " WHERE lane > 0");
    assert_string_equal(sql_text(t.app, "SELECT seq, state FROM outbox_status"
                                        " WHERE priority > 0 ORDER BY seq"),
        "2|published 4|published 6|pending");
}

/* Row 1 is dropped, rows 2 and 3 are delivered, and then row 4 is dropped. One
 * entry in outbox_lost would span the delivered rows, so row 4 needs a new
 * entry. */
CASE(test_drop_after_delivered_rows_starts_a_new_loss_entry)
{
    set(2, 0);
    put_bulk(3);
    reserve(3);
    sql_run(t.app, "UPDATE outbox_cursor SET acked = 3, settled_rows = 3,"
                   " delivered = 2, settled_bytes = 0 WHERE lane = 0");
    put_bulk(3);
    assert_string_equal(lost(), "main|1|1|1|10|limit main|4|4|1|10|limit");
    /* The next drop extends the second entry. */
    put_bulk(1);
    assert_string_equal(lost(), "main|1|1|1|10|limit main|4|5|2|20|limit");
}

/* An entry in outbox_lost with exact = 0 is a summary, whose range may include
 * delivered rows. A new drop gets an exact entry instead of extending the
 * summary. */
CASE(test_new_drop_is_not_added_to_a_summary_entry)
{
    set(2, 0);
    put_bulk(3);
    sql_run(t.app, "UPDATE outbox_lost SET exact = 0");
    sql_run(t.app, "INSERT OR REPLACE INTO outbox(topic, payload)"
                   " VALUES ('t', '123456789')");
    sql_run(t.app, "INSERT OR IGNORE INTO outbox(topic, payload)"
                   " VALUES ('t', '123456789')");
    assert_string_equal(lost(), "main|1|1|1|10|limit main|2|3|2|20|limit");
    expect_balance();
}

CASE(test_rows_dropped_out_of_seq_order_are_all_recorded)
{
    set(4, 0);
    put_bulk(4);
    reserve(2);
    put_bulk(1);
    reserve(0);
    put_bulk(4);
    assert_string_equal(rows(), "6,7,8,9");
    assert_int_equal(sql_get(t.app, "SELECT sum(n) FROM outbox_lost"), 5);
    expect_balance();
}

CASE(test_drops_are_counted_for_each_destination)
{
    assert_ok(postbag__schema_add_dest(&db, "cloud"));
    set(3, 0);
    put(10, ", dest", ", 'main'");
    put(10, ", dest", ", 'cloud'");
    put_bulk(4);
    assert_string_equal(rows(), "4,5,6");
    assert_string_equal(lost(), "cloud|2|3|2|20|limit main|1|3|2|20|limit");
    assert_string_equal(
        sql_text(t.app, "SELECT dest, settled_rows, dropped, passed"
                        " FROM outbox_cursor WHERE lane = 0"),
        "cloud|3|2|1 main|3|2|1");
    expect_balance();
}

CASE(test_drops_are_undone_if_the_transaction_rolls_back)
{
    set(2, 0);
    put_bulk(2);
    sql_run(t.app, "BEGIN IMMEDIATE");
    put_bulk(1);
    assert_string_equal(rows(), "2,3");
    sql_run(t.app, "ROLLBACK");
    assert_string_equal(rows(), "1,2");
    assert_string_equal(lost(), "");
    expect_balance();
}

/* A row that replaces another by coalescing needs no extra space. So a full
 * outbox neither drops a row for it nor refuses it. */
CASE(test_put_that_coalesces_a_row_drops_nothing_at_the_limit)
{
    const struct limits reject = {.max_rows = 4, .max_bytes = 34};

    set(3, 30);
    put_bulk(2);
    for (int i = 0; i < 5; i++)
        put(10, ", coalesce", ", 'c'");
    assert_string_equal(rows(), "1,2,7");
    assert_string_equal(lost(), "main|3|6|4|40|coalesced");
    put(10, ", coalesce", ", 'other'");
    assert_string_equal(rows(), "2,7,8");
    expect_balance();
    assert_ok(postbag__limits_set(&db, &reject));
    put(10, ", coalesce", ", 'c'");
    assert_string_equal(rows(), "2,8,9");
    sql_fails(t.app, "postbag: outbox is full",
        "INSERT INTO outbox(topic, payload, coalesce) VALUES ('t', '', 'd')");
    expect_balance();
}

/* Puts `count` rows of one byte each. `values` is SQL for the columns priority,
 * key and coalesce. It may use `i`, the row's number from 1. */
static void put_many(int count, const char *values)
{
    sql_run(t.app,
        "INSERT OR IGNORE INTO outbox(topic, payload, priority, key, coalesce)"
        " WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT %d)"
        " SELECT 't', '', %s FROM n",
        count, values);
}

CASE(test_bulk_rows_are_dropped_even_behind_10000_urgent_rows)
{
    put_many(10010, "i <= 10001, NULL, NULL");
    set(10010, 0);
    put(1, "", "");
    set(0, 10010);
    put(2, "", "");
    assert_string_equal(lost(), "main|10002|10004|3|3|limit");
    expect_balance();
}

CASE(test_one_put_can_drop_more_than_10000_small_rows)
{
    put_many(10010, "0, NULL, NULL");
    set(0, 10010);
    put(10005, "", "");
    assert_string_equal(lost(), "main|1|10005|10005|10005|limit");
    expect_balance();
}

CASE(test_rows_with_different_keys_do_not_coalesce_in_a_full_outbox)
{
    set(3, 0);
    put_many(5, "0, i, 'c'");
    assert_string_equal(rows(), "3,4,5");
    put_many(2, "1, 2 + i, 'c'");
    assert_string_equal(rows(), "4,5,6,7");
    assert_string_equal(lost(), "main|1|3|3|3|limit");
    expect_balance();
}

CASE(test_row_can_be_dropped_once_it_is_no_longer_reserved)
{
    set(105, 0);
    reserve(1);
    put_many(106, "i BETWEEN 2 AND 100, NULL, NULL");
    assert_string_equal(lost(), "main|101|101|1|1|limit");
    reserve(0);
    put_bulk(2);
    assert_string_equal(lost(), "main|1|1|1|1|limit main|101|102|2|2|limit");
    expect_balance();
}

CASE(test_full_outbox_refuses_puts_after_overflow_is_changed_to_reject)
{
    const struct limits reject = {.max_rows = 2};
    struct limits l;

    assert_int_equal(postbag__overflow_parse("drop", &l), POSTBAG_EINVAL);
    assert_ok(postbag__overflow_parse("reject", &l));
    assert_int_equal(l.drop_oldest, 0);
    set(2, 20);
    assert_string_equal(sql_text(t.app, "SELECT value FROM outbox_meta"
                                        " WHERE key = 'overflow'"),
        "drop_oldest");
    put_bulk(3);
    assert_ok(postbag__limits_set(&db, &reject));
    sql_fails(t.app, "postbag: outbox is full: max_rows (2) messages wait",
        "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
}

int main(void)
{
    return run_cases();
}
