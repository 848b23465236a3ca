/* SPDX-License-Identifier: MIT */
/*
 * The table inbox_sum counts the rows and bytes of unfinished commands, for the
 * inbox's limits. The counters must follow every change, even one made by plain
 * SQL.
 */
#include "inbox/inbox_limit.h"

#include "outbox/limit_store.h"
#include "temp_db.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct temp_db *t, name)

static int set_up(void **state)
{
    struct temp_db *t = calloc(1, sizeof(*t));

    temp_db_open(t);
    *state = t;
    return 0;
}

static int tear_down(void **state)
{
    temp_db_close(*state);
    free(*state);
    return 0;
}

static struct inbox_fill fill(struct temp_db *t)
{
    struct inbox_fill out;

    assert_ok(postbag__inbox_fill(&t->db, &out));
    return out;
}

static void run(struct temp_db *t, const char *sql, int64_t rows, int64_t bytes,
    int64_t done)
{
    struct inbox_fill f;

    temp_db_run(t, sql);
    f = fill(t);
    assert_int_equal(f.rows, rows);
    assert_int_equal(f.bytes, bytes);
    assert_int_equal(temp_db_get(t, "SELECT done_rows FROM inbox_sum"), done);
}

#define PUT(id, state) \
    "INSERT INTO inbox(consumer, id, state, payload, headers, received_ms)" \
    " VALUES ('c', " id ", '" state "', 'xé', '{}', 1)"
#define SET(id, set) "UPDATE inbox SET " set " WHERE id = " id

CASE(test_inbox_counters_follow_each_state_change)
{
    run(t, PUT("1", "due"), 1, 5, 0);
    run(t, PUT("2", "deferred"), 2, 10, 0);
    run(t, PUT("3", "claimed"), 3, 15, 0);
    run(t, PUT("4", "dead"), 3, 15, 0);
    run(t, PUT("5", "done"), 3, 15, 1);
    run(t, SET("2", "state = 'due'"), 3, 15, 1);
    run(t, SET("1", "state = 'done', payload = NULL, headers = NULL"), 2, 10,
        2);
    run(t, SET("2", "state = 'dead'"), 1, 5, 2);
    run(t, SET("4", "state = 'due'"), 2, 10, 2);
    run(t, SET("2", "state = 'done', payload = NULL"), 2, 10, 3);
    run(t, SET("4", "seen = 2, attempts = 1, arrival = 99"), 2, 10, 3);
    run(t, "DELETE FROM inbox WHERE state = 'done'", 2, 10, 0);
    run(t, "DELETE FROM inbox", 0, 0, 0);
}

CASE(test_duplicate_command_is_counted_once)
{
    run(t, PUT("1", "due"), 1, 5, 0);
    run(t, PUT("1", "due") " ON CONFLICT DO UPDATE SET seen = seen + 1", 1, 5,
        0);
    run(t, "BEGIN", 1, 5, 0);
    run(t, PUT("2", "due"), 2, 10, 0);
    run(t, "ROLLBACK", 1, 5, 0);
}

static void apply_limits(
    struct temp_db *t, uint32_t max_rows, uint32_t max_bytes)
{
    struct inbox_fill was;
    struct inbox_fill now;

    assert_ok(
        postbag__inbox_limits_take(&t->db, max_rows, max_bytes, &was, &now));
}

CASE(test_setting_one_inbox_limit_leaves_the_other_unchanged)
{
    apply_limits(t, 5, 0);
    assert_int_equal(fill(t).max_rows, 5);
    assert_int_equal(fill(t).max_bytes, 67108864);
    apply_limits(t, 0, 7);
    assert_int_equal(fill(t).max_rows, 5);
    assert_int_equal(fill(t).max_bytes, 7);
    apply_limits(t, POSTBAG__NO_LIMIT, POSTBAG__NO_LIMIT);
    assert_int_equal(fill(t).max_rows, 0);
    assert_int_equal(fill(t).max_bytes, 0);
}

CASE(test_setting_unchanged_limits_writes_nothing)
{
    uint32_t commits = t->db.commits;

    apply_limits(t, 100000, 67108864);
    apply_limits(t, 0, 0);
    assert_int_equal(t->db.commits, commits);
}

CASE(test_missing_inbox_sum_row_is_reported_as_corruption)
{
    struct inbox_fill was;
    struct inbox_fill now;

    temp_db_run(t, "DELETE FROM inbox_sum");
    assert_int_equal(
        postbag__inbox_limits_take(&t->db, 1, 1, &was, &now), POSTBAG_ECORRUPT);
}

int main(void)
{
    return run_cases();
}
