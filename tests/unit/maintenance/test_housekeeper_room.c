/* SPDX-License-Identifier: MIT */
/* Plain SQL while there is no room on the disk, and afterwards. */
#include "maintenance/housekeeper.h"

#include <sqlite3.h>

#include "relay.h"
#include "unit.h"

static int plain_put(struct bench *b)
{
    return sqlite3_exec(b->w.t.app,
        "INSERT INTO outbox(topic, payload) VALUES ('t', '')", NULL, NULL,
        NULL);
}

static void test_housekeeper_room_plain_sql_is_refused_while_there_is_no_room(
    void **state)
{
    struct bench *b = *state;

    b->r.options.min_free_bytes = 8000;
    (void)bench_up(b);
    (void)sql_text(b->w.t.app, "PRAGMA wal_autocheckpoint=0");
    relay_idle_ms(&b->r, 200);
    b->w.sim.room.free_bytes = 8000;
    assert_int_equal(plain_put(b), SQLITE_OK); /* nobody has looked yet */
    relay_step(&b->r);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
    assert_has(sqlite3_errmsg(b->w.t.app), "min_free_bytes");
    b->w.sim.room.free_bytes = 9000; /* an eighth more */
    relay_idle_ms(&b->r, 2000);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
    b->w.sim.room.free_bytes = 9001;
    relay_idle_ms(&b->r, 2000); /* nothing was put: it is seen all the same */
    assert_int_equal(plain_put(b), SQLITE_OK);
    assert_int_equal(b->r.errors, 0);
}

static void with_no_room(struct bench *b)
{
    b->r.options.min_free_bytes = 8000;
    (void)bench_up(b);
    relay_idle_ms(&b->r, 200);
    b->w.sim.room.free_bytes = 0;
    assert_int_equal(plain_put(b), SQLITE_OK);
    relay_step(&b->r);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
}

/* Nobody is left who would see that there is room again. */
static void test_housekeeper_room_plain_sql_is_taken_when_it_has_ended(
    void **state)
{
    struct bench *b = *state;

    with_no_room(b);
    relay_close(&b->r);
    assert_int_equal(plain_put(b), SQLITE_OK);
}

/* A killed one, or one that found the database locked. */
static void test_housekeeper_room_lets_plain_sql_in_that_the_last_one_kept_out(
    void **state)
{
    struct bench *b = *state;

    with_no_room(b);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_close(&b->r);
    sql_run(b->w.t.app, "COMMIT");
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
    b->w.sim.room.free_bytes = 1 << 20;
    relay_init(&b->r, &b->w);
    (void)bench_up(b);
    assert_int_equal(plain_put(b), SQLITE_OK);
}

/* The file system is not asked again so soon, and nothing else happens. */
static void test_housekeeper_room_looks_again_after_a_quick_change(void **state)
{
    struct bench *b = *state;

    (void)bench_up(b);
    relay_idle_ms(&b->r, 200);
    assert_int_equal(plain_put(b), SQLITE_OK);
    relay_step(&b->r);
    sim_pass_ms(&b->w.sim, 1);
    b->w.sim.room.free_bytes = 0;
    assert_int_equal(plain_put(b), SQLITE_OK);
    relay_step(&b->r);
    relay_idle_ms(&b->r, 10);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
}

static void test_housekeeper_room_guard_follows_a_held_lock_soon(void **state)
{
    struct bench *b = *state;

    (void)bench_up(b);
    relay_idle_ms(&b->r, 200);
    b->w.sim.room.free_bytes = 0;
    sql_run(b->w.t.app, "PRAGMA user_version = 1; BEGIN IMMEDIATE");
    relay_step(&b->r);
    sql_run(b->w.t.app, "ROLLBACK");
    relay_idle_ms(&b->r, 5);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
}

/* The writer's commit fails if the WAL must grow, and the relay sees only
 * a write.  The next commit must find a WAL that it can start again. */
static void test_housekeeper_room_idle_relay_frees_the_wal(void **state)
{
    struct bench *b = *state;
    struct relay *r = bench_up(b);

    (void)sql_text(b->w.t.app, "PRAGMA wal_autocheckpoint=0");
    sql_run(b->w.t.app, "CREATE TABLE state AS SELECT zeroblob(100000) AS n");
    relay_run_ms(r, 20000);
    assert_true(r->e.housekeeper.frames > 20);
    b->w.sim.room.free_bytes = 0;
    /* like a failed commit, this leaves frames after the last good one */
    sql_run(b->w.t.app, "PRAGMA cache_size = 2; BEGIN;"
                        "UPDATE state SET n = randomblob(200000); ROLLBACK");
    assert_ok(postbag__engine_step(&r->e, POSTBAG_FILE_CHANGED, &r->next_us));
    relay_idle_ms(r, 11000);
    sql_run(b->w.t.app, "PRAGMA user_version = 1");
    relay_step(r);
    assert_in_range(r->e.housekeeper.frames, 1, 5);
    assert_int_equal(r->errors, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(
            test_housekeeper_room_plain_sql_is_refused_while_there_is_no_room),
        BENCH(test_housekeeper_room_plain_sql_is_taken_when_it_has_ended),
        BENCH(
            test_housekeeper_room_lets_plain_sql_in_that_the_last_one_kept_out),
        BENCH(test_housekeeper_room_looks_again_after_a_quick_change),
        BENCH(test_housekeeper_room_guard_follows_a_held_lock_soon),
        BENCH(test_housekeeper_room_idle_relay_frees_the_wal),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
