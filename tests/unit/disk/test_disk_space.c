/* SPDX-License-Identifier: MIT */
/* Tests when the relay measures the free disk space. Also tests the trigger that
 * the relay installs on a full disk to refuse plain SQL inserts. */
#include "housekeeper_helpers.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { MIN_FREE_BYTES = 8000, IDLE_PERIOD_MS = 4000 };

static struct relay *start_idle(struct bench *b)
{
    b->r.options.min_free_bytes = MIN_FREE_BYTES;
    relay_idle_ms(start(b), 200);
    return &b->r;
}

/* ---- measuring ---- */

CASE(test_measuring_free_space_while_idle_adds_no_commit_and_no_wake_up)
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

CASE(test_burst_of_commits_causes_one_free_space_measurement)
{
    (void)start_idle(b);
    b->w.sim.calls[SIM_ROOM] = 0;
    commit_and_step(b, 100);
    assert_int_equal(b->w.sim.calls[SIM_ROOM], 1);
}

/* Checks that the relay measures the free space again after its last step, even
 * without a further commit. The function sets the free space to 0, and expects the
 * relay to install the trigger that refuses plain SQL inserts. */
static void assert_trigger_follows(struct bench *b)
{
    b->w.sim.room.free_bytes = 0;
    relay_idle_ms(&b->r, 20);
    assert_true(refuses_all_sql(b));
}

CASE(test_free_space_is_measured_after_the_database_file_has_grown)
{
    int64_t before;

    (void)start_idle(b);
    before = file_bytes(b);
    sql_run(b->w.t.app, "CREATE TABLE big AS SELECT zeroblob(200000)");
    relay_step(&b->r);
    assert_true(file_bytes(b) > before);
    assert_trigger_follows(b);
}

CASE(test_free_space_is_measured_after_the_shm_file_has_grown)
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

/* The second commit follows the first so closely that the relay skips measuring
 * the free space. No further commit follows, so the relay must measure later by
 * itself. */
CASE(test_skipped_free_space_measurement_is_made_later)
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

/* ---- the trigger that refuses plain SQL inserts on a full disk ---- */

static void start_and_fill_disk(struct bench *b)
{
    (void)start_idle(b);
    assert_false(refuses_all_sql(b));
    b->w.sim.room.free_bytes = MIN_FREE_BYTES;
    /* This put succeeds, because the relay has not yet measured the free
     * space. */
    assert_int_equal(plain_put(b), SQLITE_OK);
    relay_step(&b->r);
    assert_int_equal(plain_put(b), SQLITE_CONSTRAINT);
    assert_has(sqlite3_errmsg(b->w.t.app), "min_free_bytes");
}

CASE(test_inserts_fail_until_free_space_is_an_eighth_above_the_minimum)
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

CASE(test_idle_relay_notices_when_other_programs_fill_or_free_the_disk)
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

/* When the relay stops, it removes the trigger that refuses inserts. Otherwise the
 * trigger would stay even after the disk has space again, because no relay would be
 * running to remove it. */
CASE(test_clean_stop_removes_the_full_disk_trigger)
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

CASE(test_next_relay_removes_the_full_disk_trigger_of_a_killed_relay)
{
    start_and_fill_disk(b);
    relay_kill(&b->r);
    assert_next_relay_removes_trigger(b);
}

CASE(test_next_relay_removes_the_full_disk_trigger_if_the_stop_could_not)
{
    start_and_fill_disk(b);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_close(&b->r);
    sql_run(b->w.t.app, "COMMIT");
    assert_next_relay_removes_trigger(b);
}

CASE(test_full_disk_trigger_is_installed_soon_after_the_write_lock_is_free)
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

/* Starts the relay on a full disk, with many free pages in the database.
 * Returns whether the relay's trigger then refuses all inserts in plain SQL. */
static int is_full_despite_free_pages(struct bench *b)
{
    sql_run(b->w.t.app,
        "CREATE TABLE big AS SELECT zeroblob(1000000); DROP TABLE big");
    b->w.sim.room.free_bytes = MIN_FREE_BYTES;
    (void)start_idle(b);
    return refuses_all_sql(b);
}

CASE(test_inserts_are_accepted_on_a_full_disk_if_the_database_has_free_pages)
{
    assert_false(is_full_despite_free_pages(b));
}

CASE(test_free_database_pages_are_not_counted_on_a_copy_on_write_file_system)
{
    b->w.sim.is_copy_on_write = 1;
    assert_true(is_full_despite_free_pages(b));
}

int main(void)
{
    return run_cases();
}
