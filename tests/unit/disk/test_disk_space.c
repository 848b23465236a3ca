/* SPDX-License-Identifier: MIT */
/* Tests when free space is measured, and the trigger that refuses plain SQL. */
#include "upkeep.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { MIN_FREE_BYTES = 8000, IDLE_PERIOD_MS = 4000 };

static struct relay *start_idle(struct bench *b)
{
    b->r.options.min_free_bytes = MIN_FREE_BYTES;
    relay_idle_ms(start(b), 200);
    return &b->r;
}

/* ---- measuring ---- */

CASE(test_idle_relay_measures_without_a_write_or_wake_up)
{
    struct relay *r = start_idle(b);
    int64_t commits;

    relay_idle_ms(r, 11000);
    commits = commit_count(b);
    b->w.sim.calls[SIM_ROOM] = r->steps = 0;
    for (int i = 0; i < 60; i++) {
        relay_idle_ms(r, 1000);
        assert_no_wake_up_planned(b);
    }
    assert_in_range(b->w.sim.calls[SIM_ROOM], 1, 60000 / IDLE_PERIOD_MS);
    assert_true(r->steps <= 60000 / r->config.poll_ms + 1);
    assert_int_equal(commit_count(b), commits);
}

CASE(test_burst_of_commits_is_measured_once)
{
    (void)start_idle(b);
    b->w.sim.calls[SIM_ROOM] = 0;
    commit_and_step(b, 100);
    assert_int_equal(b->w.sim.calls[SIM_ROOM], 1);
}

/* Simulates that the relay's last step used up the free space.  The trigger
 * must be installed although no commit follows. */
static void assert_trigger_follows(struct bench *b)
{
    b->w.sim.room.free_bytes = 0;
    relay_idle_ms(&b->r, 20);
    assert_true(refuses_all_sql(b));
}

CASE(test_space_is_measured_after_the_file_has_grown)
{
    int64_t before;

    (void)start_idle(b);
    before = file_bytes(b);
    sql_run(b->w.t.app, "CREATE TABLE big AS SELECT zeroblob(200000)");
    relay_step(&b->r);
    assert_true(file_bytes(b) > before);
    assert_trigger_follows(b);
}

CASE(test_space_is_measured_after_the_shm_has_grown)
{
    int64_t bytes;
    int64_t shm_bytes;

    b->r.options.checkpoint_frames = 100000;
    (void)start(b);
    sql_run(b->w.t.app, "CREATE TABLE big AS SELECT zeroblob(1100 * 4096) a");
    relay_run_ms(&b->r, 200);
    bytes = file_bytes(b);
    shm_bytes = size_of(b, "-shm");
    sql_run(b->w.t.app, "UPDATE big SET a = randomblob(1100 * 4096)");
    relay_step(&b->r);
    assert_int_equal(file_bytes(b), bytes);
    assert_true(size_of(b, "-shm") > shm_bytes);
    assert_trigger_follows(b);
}

/* The second commit comes too soon for a measurement, and is the last. */
CASE(test_skipped_measurement_is_done_later)
{
    struct relay *r = start_idle(b);

    assert_int_equal(plain_put(b), SQLITE_OK);
    relay_step(r);
    sim_pass_ms(&b->w.sim, 1);
    b->w.sim.room.free_bytes = 0;
    assert_int_equal(plain_put(b), SQLITE_OK);
    relay_step(r);
    relay_idle_ms(r, 10);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
}

/* ---- the trigger ---- */

static void start_and_fill_disk(struct bench *b)
{
    (void)start_idle(b);
    assert_false(refuses_all_sql(b));
    b->w.sim.room.free_bytes = MIN_FREE_BYTES;
    assert_int_equal(plain_put(b), SQLITE_OK); /* not yet measured */
    relay_step(&b->r);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
    assert_has(sqlite3_errmsg(b->w.t.app), "min_free_bytes");
}

CASE(test_trigger_stays_until_an_eighth_more_is_free)
{
    start_and_fill_disk(b);
    b->w.sim.room.free_bytes = 9000;
    relay_idle_ms(&b->r, 2000);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
    b->w.sim.room.free_bytes = 9001;
    relay_idle_ms(&b->r, 2000);
    assert_int_equal(plain_put(b), SQLITE_OK);
    assert_int_equal(b->r.errors, 0);
}

CASE(test_trigger_follows_other_programs_while_idle)
{
    struct relay *r = start_idle(b);

    for (int i = 0; i < 2; i++) {
        relay_idle_ms(r, 60000);
        b->w.sim.room.free_bytes = 0;
        relay_idle_ms(r, IDLE_PERIOD_MS + r->config.poll_ms);
        assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
        relay_idle_ms(r, 60000);
        b->w.sim.room.free_bytes = 1024 * MIB;
        relay_idle_ms(r, 1100);
        assert_false(refuses_all_sql(b));
    }
    assert_int_equal(plain_put(b), SQLITE_OK);
    assert_int_equal(r->errors, 0);
}

CASE(test_idle_relay_does_not_write_to_a_full_disk)
{
    int64_t commits;

    start_and_fill_disk(b);
    b->r.out->auto_settle = 1;
    (void)fake_settle_all(b->r.out, 0);
    relay_run_ms(&b->r, 20000);
    commits = commit_count(b);
    relay_idle_ms(&b->r, 60000);
    assert_int_equal(commit_count(b), commits);
}

/* Without a relay, nothing would remove it when space comes back. */
CASE(test_clean_stop_removes_the_trigger)
{
    start_and_fill_disk(b);
    relay_close(&b->r);
    assert_int_equal(plain_put(b), SQLITE_OK);
}

static void assert_next_relay_removes_trigger(struct bench *b)
{
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
    b->w.sim.room.free_bytes = MIB;
    relay_init(&b->r, &b->w);
    relay_open(&b->r);
    relay_run_ms(&b->r, 10);
    assert_int_equal(plain_put(b), SQLITE_OK);
}

CASE(test_trigger_of_a_killed_relay_is_removed)
{
    start_and_fill_disk(b);
    relay_kill(&b->r);
    assert_next_relay_removes_trigger(b);
}

CASE(test_trigger_left_by_a_locked_out_stop_is_removed)
{
    start_and_fill_disk(b);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_close(&b->r);
    sql_run(b->w.t.app, "COMMIT");
    assert_next_relay_removes_trigger(b);
}

CASE(test_trigger_is_installed_soon_after_a_held_lock)
{
    struct relay *r = start_idle(b);

    b->w.sim.room.free_bytes = 0;
    sql_run(b->w.t.app, "PRAGMA user_version = 1; BEGIN IMMEDIATE");
    relay_step(r);
    sql_run(b->w.t.app, "ROLLBACK");
    assert_false(refuses_all_sql(b));
    relay_idle_ms(r, 5);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
}

/* Starts on a full disk with many free pages in the database.  Returns whether
 * all plain SQL is refused. */
static int is_full_despite_free_pages(struct bench *b)
{
    sql_run(b->w.t.app,
        "CREATE TABLE big AS SELECT zeroblob(1000000); DROP TABLE big");
    b->w.sim.room.free_bytes = MIN_FREE_BYTES;
    (void)start_idle(b);
    return refuses_all_sql(b);
}

CASE(test_free_pages_keep_the_trigger_away)
{
    assert_false(is_full_despite_free_pages(b));
}

CASE(test_free_pages_are_no_room_with_copy_on_write)
{
    b->w.sim.is_copy_on_write = 1;
    assert_true(is_full_despite_free_pages(b));
}

int main(void)
{
    return run_cases();
}
