/* SPDX-License-Identifier: MIT */
/* Tests which commands in the state 'done' are purged, and when. */
#include "temp_db.h"

#include "inbox/inbox_retention.h"
#include "schema/on_demand_sql.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

#define NOW INT64_C(1800000000000)
#define HOUR INT64_C(3600000)

struct world {
    struct temp_db t;
    int64_t done_max_rows;
    struct inbox_sweep sweep;
};

static int set_up(void **state)
{
    struct world *w = calloc(1, sizeof(*w));

    temp_db_open(&w->t);
    w->done_max_rows = INT64_MAX;
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    temp_db_close(&w->t);
    free(w);
    return 0;
}

static void put(struct world *w, int n, const char *rows_state, int64_t at)
{
    char sql[400];

    (void)snprintf(sql, sizeof(sql),
        "INSERT INTO inbox(consumer, id, state, received_ms, processed_ms)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT 'c', randomblob(8), '%s', %lld, %lld FROM n",
        n, rows_state, (long long)at, (long long)at);
    temp_db_run(&w->t, sql);
}

/*
 * Purges at the time `now`, in batches of `rows`, until the purge has gone through
 * the whole inbox. Returns the number of deleted rows.
 */
static int64_t purge_at(struct world *w, struct moment now, int64_t rows)
{
    const struct inbox_purge p = {.now = now,
        .keep_ms = HOUR,
        .done_max_rows = w->done_max_rows,
        .rows = rows};
    int64_t sum = 0;
    int more = 1;

    while (more) {
        int64_t deleted;

        assert_int_equal(
            postbag__inbox_purge(&w->t.db, &w->sweep, &p, &deleted, &more),
            POSTBAG_OK);
        assert_true(deleted <= rows);
        sum += deleted;
    }
    return sum;
}

static int64_t purge(struct world *w, int64_t now, int64_t rows)
{
    const struct moment at = {.wall_ms = now, .mono_ms = 1, .boot = {1}};

    return purge_at(w, at, rows);
}

CASE(test_purge_deletes_old_done_rows)
{
    put(w, 30, "done", NOW - 2 * HOUR);
    put(w, 10, "done", NOW - HOUR / 2);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    assert_int_equal(purge(w, NOW, 7), 30);
    assert_int_equal(temp_db_get(&w->t, "SELECT min(arrival) FROM inbox"), 31);
    assert_int_equal(purge(w, NOW, 7), 0);
    assert_int_equal(purge(w, NOW + HOUR, 7), 10);
}

CASE(test_purge_keeps_unfinished_and_dead_rows)
{
    put(w, 5, "due", NOW - 2 * HOUR);
    put(w, 5, "deferred", NOW - 2 * HOUR);
    put(w, 5, "dead", NOW - 2 * HOUR);
    put(w, 5, "done", NOW - 2 * HOUR);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    assert_int_equal(purge(w, NOW, 100), 5);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"), 1015);
}

CASE(test_purge_keeps_the_newest_thousand_rows)
{
    put(w, INBOX_KEEP_NEWEST + 1, "done", NOW - 2 * HOUR);
    assert_int_equal(purge(w, NOW, 100), 1);
    assert_int_equal(temp_db_get(&w->t, "SELECT min(arrival) FROM inbox"), 2);
}

CASE(test_purge_deletes_nothing_while_the_clock_is_unset)
{
    put(w, 10, "done", 1000);
    put(w, INBOX_KEEP_NEWEST, "due", 1000);
    assert_int_equal(purge(w, 10 * HOUR, 100), 0);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"), 1010);
    /* The wall clock is unset, so the purge must leave processed_ms unchanged. */
    assert_int_equal(
        temp_db_get(&w->t, "SELECT max(processed_ms) FROM inbox"), 1000);
}

/*
 * The commands became done while the wall clock said 1970, so their age is unknown.
 * Their age counts from the first purge that runs with a valid clock.
 */
CASE(test_rows_dated_1970_begin_to_age_once_the_clock_is_set)
{
    put(w, 10, "done", 1000);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    assert_int_equal(purge(w, NOW, 100), 0);
    assert_int_equal(purge(w, NOW + HOUR, 100), 0);
    assert_int_equal(purge(w, NOW + HOUR + 1, 100), 10);
}

/*
 * Inserts ten commands that became done 5 ms after the start of boot 1. Then
 * inserts INBOX_KEEP_NEWEST newer rows. A purge always keeps that many of the
 * newest rows, so without them it could not delete the ten.
 */
static void put_of_boot(struct world *w, int64_t processed_ms)
{
    put(w, 10, "done", processed_ms);
    temp_db_run(&w->t, "UPDATE inbox SET mono_ms = 5,"
                       " boot = x'01000000000000000000000000000000'");
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
}

static struct moment at(uint8_t boot, int64_t mono_ms, int64_t wall_ms)
{
    const struct moment now = {
        .wall_ms = wall_ms, .mono_ms = mono_ms, .boot = {boot}};

    return now;
}

CASE(test_purge_ignores_clock_jumps_within_a_boot)
{
    put_of_boot(w, NOW);
    assert_int_equal(purge_at(w, at(1, 6, NOW + 1000 * HOUR), 100), 0);
    /*
     * Within one boot, only the monotonic clock decides a row's age. It does not
     * matter whether the wall clock has gone back or is unset.
     */
    assert_int_equal(purge_at(w, at(1, 5 + HOUR, NOW - HOUR), 100), 0);
    assert_int_equal(purge_at(w, at(1, 6 + HOUR, 1000), 100), 10);
}

CASE(test_wall_clock_determines_the_age_of_rows_from_an_earlier_boot)
{
    put_of_boot(w, NOW);
    assert_int_equal(purge_at(w, at(2, 7, NOW + HOUR), 100), 0);
    assert_int_equal(purge_at(w, at(2, 7, NOW - 9 * HOUR), 100), 0);
    assert_int_equal(purge_at(w, at(2, 7, NOW + HOUR + 1), 100), 10);
}

/*
 * The rows are from an earlier boot, and the wall clock is unset, so their true age
 * is unknown. They are at least as old as the current uptime, and the purge uses
 * that as their age.
 */
CASE(test_rows_from_an_earlier_boot_age_by_the_uptime_if_the_clock_is_unset)
{
    put_of_boot(w, 1000);
    assert_int_equal(purge_at(w, at(2, HOUR, 1000), 100), 0);
    assert_int_equal(purge_at(w, at(2, HOUR + 1, 1000), 100), 10);
}

/*
 * The rows' processed_ms lies in 1970. Once the wall clock is set, the purge
 * corrects it to the current time minus the rows' age on the monotonic clock.
 */
CASE(test_purge_corrects_times_from_1970_once_the_clock_is_set)
{
    put_of_boot(w, 1000);
    assert_int_equal(purge_at(w, at(1, 5 + HOUR, NOW), 100), 0);
    assert_int_equal(temp_db_get(&w->t, "SELECT max(processed_ms) FROM inbox"
                                        " WHERE state = 'done'"),
        NOW - HOUR);
    assert_int_equal(purge_at(w, at(1, 6 + HOUR, NOW), 100), 10);
}

CASE(test_purge_writes_nothing_if_it_has_nothing_to_delete)
{
    struct db other;
    int64_t before = 0;
    int64_t after = 0;

    put(w, 10, "done", NOW);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    assert_int_equal(
        postbag__db_open(&other, w->t.path, DB_WRITE, DB_NORMAL, 0),
        POSTBAG_OK);
    assert_int_equal(
        SQL_GET(&other, "PRAGMA data_version", SQL_TO(&before)), POSTBAG_OK);
    assert_int_equal(purge(w, NOW, 100), 0);
    assert_int_equal(
        SQL_GET(&other, "PRAGMA data_version", SQL_TO(&after)), POSTBAG_OK);
    assert_true(before == after);
    postbag__db_close(&other);
}

CASE(test_purge_reports_a_busy_database_and_resumes)
{
    const struct inbox_purge p = {.now = {.wall_ms = NOW},
        .keep_ms = HOUR,
        .done_max_rows = w->done_max_rows,
        .rows = 100};
    struct db other;
    int64_t deleted;
    int more;

    put(w, 10, "done", NOW - 2 * HOUR);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    assert_int_equal(
        postbag__db_open(&other, w->t.path, DB_WRITE, DB_NORMAL, 0),
        POSTBAG_OK);
    temp_db_run(&w->t, "BEGIN IMMEDIATE");
    assert_int_equal(
        postbag__inbox_purge(&other, &w->sweep, &p, &deleted, &more),
        POSTBAG_EBUSY);
    assert_int_equal(deleted, 0);
    assert_int_equal(w->sweep.from, 0);
    temp_db_run(&w->t, "ROLLBACK");
    assert_int_equal(
        postbag__inbox_purge(&other, &w->sweep, &p, &deleted, &more),
        POSTBAG_OK);
    assert_int_equal(deleted, 10);
    postbag__db_close(&other);
}

/* ---- the limit on done rows ---- */

static int64_t forgotten(struct world *w)
{
    return temp_db_get(&w->t, "SELECT forgotten FROM inbox_sum");
}

CASE(test_purge_deletes_the_oldest_rows_when_done_max_rows_is_exceeded)
{
    put(w, 5, "dead", NOW);
    put(w, 30, "done", NOW - HOUR / 2);
    put(w, 10, "done", NOW);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    w->done_max_rows = 40;
    assert_int_equal(purge(w, NOW, 7), 0);
    w->done_max_rows = 28;
    assert_int_equal(purge(w, NOW, 7), 12);
    assert_int_equal(temp_db_get(&w->t, "SELECT min(arrival) FROM inbox"
                                        " WHERE state = 'done'"),
        18);
    assert_int_equal(purge(w, NOW, 7), 0);
    assert_int_equal(forgotten(w), 12);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox"), 1033);
}

/*
 * The test lowers done_max_rows when the purge has already scanned past the oldest
 * rows. The purge must go back, so that it deletes the oldest rows first.
 */
CASE(test_purge_rescans_from_the_oldest_row_when_over_the_limit)
{
    struct inbox_purge p = {.now = {.wall_ms = NOW},
        .keep_ms = HOUR,
        .done_max_rows = 30,
        .rows = 10};
    int64_t deleted;
    int more;

    put(w, 30, "done", NOW);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    for (int i = 0; i < 2; i++)
        assert_ok(
            postbag__inbox_purge(&w->t.db, &w->sweep, &p, &deleted, &more));
    assert_int_equal(w->sweep.from, 20);
    p.done_max_rows = 15;
    for (int i = 0; i < 2; i++)
        assert_ok(
            postbag__inbox_purge(&w->t.db, &w->sweep, &p, &deleted, &more));
    assert_int_equal(w->sweep.excess, 0);
    assert_int_equal(temp_db_get(&w->t, "SELECT min(arrival) FROM inbox"), 16);
    assert_int_equal(forgotten(w), 15);
}

CASE(test_forgotten_counter_counts_only_rows_purged_early_by_the_row_limit)
{
    put(w, 10, "done", NOW - 2 * HOUR);
    put(w, 10, "done", NOW);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    w->done_max_rows = 8;
    assert_int_equal(purge(w, NOW, 100), 12);
    assert_int_equal(forgotten(w), 2);
}

CASE(test_purge_at_the_row_limit_reports_the_age_of_the_youngest_deleted_row)
{
    const struct inbox_purge p = {.now = {.wall_ms = NOW},
        .keep_ms = HOUR,
        .done_max_rows = 1,
        .rows = 100};
    int64_t deleted;
    int more;

    put(w, 1, "done", NOW - 3000);
    put(w, 1, "done", NOW - 1000);
    put(w, 1, "done", NOW - 2000);
    put(w, 1, "done", NOW);
    put(w, INBOX_KEEP_NEWEST, "due", NOW);
    assert_ok(postbag__inbox_purge(&w->t.db, &w->sweep, &p, &deleted, &more));
    assert_int_equal(w->sweep.forgotten, 3);
    assert_int_equal(w->sweep.youngest_ms, 1000);
    assert_ok(postbag__inbox_purge(&w->t.db, &w->sweep, &p, &deleted, &more));
    assert_int_equal(w->sweep.forgotten, 0);
}

CASE(test_purge_keeps_the_newest_1000_rows_even_if_done_max_rows_is_lower)
{
    put(w, INBOX_KEEP_NEWEST + 3, "done", NOW);
    w->done_max_rows = 1;
    assert_int_equal(purge(w, NOW, 100), 3);
}

/* Command 3 has a kept reply, and the last release has deleted command 7. */
CASE(test_origins_leave_with_their_commands_unless_a_reply_waits)
{
    put(w, 1, "dead", NOW - 2 * HOUR);
    put(w, 9, "done", NOW - 2 * HOUR);
    put(w, INBOX_KEEP_NEWEST, "done", NOW);
    temp_db_run(&w->t, CREATE_INBOX_ORIGIN ";" CREATE_INBOX_REPLY);
    temp_db_run(&w->t,
        "INSERT INTO inbox_origin SELECT arrival, id, 'main' FROM inbox;"
        "INSERT INTO inbox_reply(total, arrival, consumer, id, response_topic,"
        " kept_ms, reply, payload) VALUES (0, 3, 'c', '', 't', 0, '{}', '');"
        "DELETE FROM inbox WHERE arrival = 7");
    assert_int_equal(purge(w, NOW, 4), 8);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_origin"),
        INBOX_KEEP_NEWEST + 2);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(*) FROM inbox_origin"
                                        " WHERE arrival IN (1, 3)"),
        2);
}

int main(void)
{
    return run_cases();
}
