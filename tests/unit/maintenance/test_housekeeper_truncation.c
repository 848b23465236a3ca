/* SPDX-License-Identifier: MIT */
/* The purge of a drained backlog: what it writes, and what it must keep. */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay.h"
#include "sound.h"
#include "unit.h"

enum { BACKLOG = 3000, PAYLOAD = 256 };

static sqlite3 *app;
static int acknowledged;

static int64_t first_row(void)
{
    return sql_get(app, "SELECT min(seq) FROM outbox");
}

static void put(int count, int bytes, const char *priority)
{
    sql_run(app,
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n"
        " WHERE i < %d) INSERT INTO outbox(topic, payload, type, priority)"
        " SELECT 't', iif(i %% 2, randomblob(%d), printf('%%0*d', %d, i)),"
        " iif(i %% 3, 'type', NULL), %s FROM n",
        count, bytes, bytes, priority);
}

static struct relay *start(struct bench *b)
{
    struct relay *r = bench_up(b);

    app = b->w.t.app;
    acknowledged = 0;
    (void)sql_text(app, "PRAGMA wal_autocheckpoint=0");
    return r;
}

/* The broker acknowledges the first `count` sends, 50 in a second. */
static void drain_to(struct relay *r, int count)
{
    relay_run_ms(r, 10);
    while (acknowledged < count) {
        for (int i = 0; i < 10 && acknowledged < count; i++)
            fake_settle(r->out, (size_t)acknowledged++, 0);
        relay_run_ms(r, 200);
    }
    relay_idle_ms(r, 10000);
}

static void assert_log_is_purged(void)
{
    assert_in_range(first_row(), BACKLOG - 384, BACKLOG);
}

static void remember_log(void)
{
    sql_run(app, "CREATE TEMP TABLE was AS SELECT * FROM outbox");
}

/* Every row from the oldest one on is there, with all its values. */
static void assert_rows_are_unchanged(void)
{
    assert_int_equal(sql_get(app,
                         "SELECT count(*) FROM (SELECT * FROM was WHERE seq >="
                         " %d EXCEPT SELECT * FROM outbox)",
                         (int)first_row()),
        0);
    assert_int_equal(sql_get(app, "SELECT max(seq) FROM outbox"),
        sql_get(app, "SELECT max(seq) FROM was"));
}

static int64_t bytes_written(void)
{
    char text[256] = "";
    FILE *io = fopen("/proc/self/io", "r");

    assert_non_null(io);
    assert_true(fread(text, 1, sizeof(text) - 1, io) > 0);
    (void)fclose(io);
    return strtoll(strstr(text, "wchar:") + strlen("wchar:"), NULL, 10);
}

/* A DELETE would write each payload to the WAL, and again to the file. */
static void assert_drain_is_cheap(struct bench *b)
{
    struct relay *r;
    int64_t before;

    b->r.options.checkpoint_frames = 100;
    r = start(b);
    put(BACKLOG, PAYLOAD, "0");
    remember_log();
    relay_run_ms(r, 10); /* checkpoints the puts */
    before = bytes_written();
    drain_to(r, BACKLOG);
    assert_in_range(bytes_written() - before, 1, BACKLOG * PAYLOAD);
    assert_log_is_purged();
    assert_rows_are_unchanged();
    assert_sound(&b->w.t);
}

static void test_drained_backlog_is_purged_with_few_writes(void **state)
{
    assert_drain_is_cheap(*state);
}

static void test_purge_is_as_cheap_with_size_limits(void **state)
{
    struct bench *b = *state;

    b->r.options.max_rows = 2 * BACKLOG;
    b->r.options.max_bytes = 2 * BACKLOG * PAYLOAD;
    b->r.options.overflow = "drop_oldest";
    assert_drain_is_cheap(b);
}

static void test_unacknowledged_rows_of_each_lane_survive(void **state)
{
    struct bench *b = *state;
    struct relay *r = start(b);

    put(BACKLOG, PAYLOAD, "0");
    drain_to(r, BACKLOG - 500);
    put(40, PAYLOAD, "i % 4");
    remember_log();
    drain_to(r, BACKLOG - 200);
    assert_in_range(first_row(), BACKLOG - 500, BACKLOG - 200);
    assert_rows_are_unchanged();
    assert_sound(&b->w.t);
    drain_to(r, BACKLOG + 40);
    assert_int_equal(r->out->count, BACKLOG + 40);
}

static void test_old_urgent_row_survives_while_bulk_rows_drain(void **state)
{
    struct bench *b = *state;
    struct relay *r;

    b->r.options.ack_timeout_ms = 600000;
    r = start(b);
    put(BACKLOG, PAYLOAD, "iif(i = 1000, 2, 0)");
    acknowledged = 1; /* the urgent row is sent first, and gets no answer */
    drain_to(r, BACKLOG);
    relay_idle_ms(r, 70000);
    assert_int_equal(first_row(), 1000);
    assert_true(sql_get(app, "SELECT count(*) FROM outbox") < 512);
}

static void test_delivered_rows_go_when_the_drain_stalls(void **state)
{
    struct relay *r = start(*state);

    put(BACKLOG, PAYLOAD, "0");
    drain_to(r, 1024);
    assert_int_equal(first_row(), 1);
    relay_idle_ms(r, 60000);
    assert_int_equal(first_row(), 1025);
}

static void test_log_that_is_too_long_is_purged_as_it_drains(void **state)
{
    struct relay *r = start(*state);

    put(BACKLOG, 4000, "0");
    drain_to(r, 512);
    assert_in_range(first_row(), 257, 513);
}

static void test_headers_count_towards_that_length(void **state)
{
    struct relay *r = start(*state);

    sql_run(app,
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n"
        " WHERE i < %d) INSERT INTO outbox(topic, payload, headers)"
        " SELECT 't', '', json_object('h', hex(zeroblob(1900))) FROM n",
        BACKLOG);
    put(1, PAYLOAD, "0");
    drain_to(r, 512);
    assert_in_range(first_row(), 257, 513);
}

/* Opens a relay on a log that is delivered but not purged. */
static struct relay *open_after_drain(struct bench *b)
{
    struct relay *r;

    b->r.options.keep_rows = BACKLOG;
    r = start(b);
    put(BACKLOG, PAYLOAD, "0");
    drain_to(r, BACKLOG);
    relay_close(r);
    relay_init(r, &b->w);
    relay_open(r);
    return r;
}

/* A relay that is told to drain and exit may take only one step. */
static void test_first_step_purges_the_whole_log(void **state)
{
    relay_step(open_after_drain(*state));
    assert_log_is_purged();
}

/* The engine notices a moved file only after some seconds. */
static void test_path_of_a_moved_file_is_not_opened_again(void **state)
{
    struct bench *b = *state;
    struct relay *r = open_after_drain(b);
    char aside[160];

    (void)snprintf(aside, sizeof(aside), "%s.aside", b->w.t.path);
    assert_int_equal(rename(b->w.t.path, aside), 0);
    assert_ok(
        postbag__housekeeper_step(&r->e.housekeeper, b->w.sim.mono_us, 0));
    assert_int_equal(rename(aside, b->w.t.path), 0);
    assert_int_equal(first_row(), 257);
}

static void test_purge_does_not_wait_when_room_is_short(void **state)
{
    struct relay *r = start(*state);

    r->world->sim.room.free_bytes = 4000000;
    put(BACKLOG, PAYLOAD, "0");
    drain_to(r, 512);
    assert_in_range(first_row(), 257, 513);
}

static void test_application_trigger_sees_each_purged_row(void **state)
{
    struct relay *r = start(*state);

    sql_run(app, "CREATE TABLE seen(seq); create trigger outbox_seen after"
                 " delete on OUTBOX begin insert into seen values (old.seq);"
                 " end");
    put(BACKLOG, PAYLOAD, "0");
    drain_to(r, BACKLOG);
    assert_log_is_purged();
    assert_int_equal(
        sql_get(app, "SELECT count(*) FROM seen"), first_row() - 1);
}

/* The index refuses the newest row when it is put back. */
static void test_failed_truncation_loses_nothing_and_purge_goes_on(void **state)
{
    struct bench *b = *state;
    struct relay *r = start(b);

    put(BACKLOG, PAYLOAD, "0");
    remember_log();
    sql_run(app,
        "CREATE INDEX refuses ON outbox(topic) WHERE seq >= %d;"
        "PRAGMA writable_schema = ON;"
        "UPDATE sqlite_schema SET sql = replace(sql, 'INDEX', 'UNIQUE INDEX')"
        " WHERE name = 'refuses'; PRAGMA writable_schema = RESET",
        BACKLOG - 1);
    drain_to(r, BACKLOG);
    assert_has(r->log, "UNIQUE");
    assert_log_is_purged();
    assert_rows_are_unchanged();
    sql_run(app, "DROP INDEX refuses");
    assert_sound(&b->w.t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_drained_backlog_is_purged_with_few_writes),
        BENCH(test_purge_is_as_cheap_with_size_limits),
        BENCH(test_unacknowledged_rows_of_each_lane_survive),
        BENCH(test_old_urgent_row_survives_while_bulk_rows_drain),
        BENCH(test_delivered_rows_go_when_the_drain_stalls),
        BENCH(test_log_that_is_too_long_is_purged_as_it_drains),
        BENCH(test_headers_count_towards_that_length),
        BENCH(test_first_step_purges_the_whole_log),
        BENCH(test_path_of_a_moved_file_is_not_opened_again),
        BENCH(test_purge_does_not_wait_when_room_is_short),
        BENCH(test_application_trigger_sees_each_purged_row),
        BENCH(test_failed_truncation_loses_nothing_and_purge_goes_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
