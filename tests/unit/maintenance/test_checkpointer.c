/* SPDX-License-Identifier: MIT */
/* Checkpoints keep the WAL short, with and without SQLite's WAL-reset bug. */
#include "hooked_vfs.h"
#include "housekeeper_helpers.h"
#include "reset_bug.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static struct relay *start_on(struct bench *b, int version)
{
    sqlite_version = version;
    return start_with_short_wal(b);
}

static void assert_wal_stays_short(struct bench *b)
{
    commit_and_step(b, 250);
    assert_true(wal_bytes(b) < 2 * FRAMES * FRAME_BYTES);
    assert_true(wal_frames(b) < 2 * FRAMES);
    assert_int_equal(b->r.errors, 0);
}

/* Returns whether another program can checkpoint and reset the WAL. */
static int foreign_checkpoint_finishes(struct bench *b)
{
    relay_put(&b->r, "t", 10);
    (void)sqlite3_busy_timeout(b->w.t.app, 1);
    /* The first result column is 0 unless the checkpoint was blocked. */
    return sql_text(b->w.t.app, "PRAGMA wal_checkpoint(TRUNCATE)")[0] == '0';
}

CASE(test_only_the_relay_can_reset_the_wal_if_sqlite_has_the_wal_reset_bug)
{
    (void)start_on(b, WITH_RESET_BUG);
    assert_wal_stays_short(b);
    assert_false(foreign_checkpoint_finishes(b));
}

CASE(test_any_program_can_reset_the_wal_if_sqlite_lacks_the_wal_reset_bug)
{
    (void)start_on(b, WITHOUT_RESET_BUG);
    assert_wal_stays_short(b);
    assert_true(foreign_checkpoint_finishes(b));
}

CASE(test_checkpoints_of_other_programs_cannot_finish_while_the_relay_runs)
{
    sqlite_version = WITH_RESET_BUG;
    (void)start(b);
    assert_false(foreign_checkpoint_finishes(b));
    relay_close(&b->r);
    assert_true(foreign_checkpoint_finishes(b));
}

/* If SQLite has the WAL-reset bug, the first relay on a database keeps a read
 * transaction open to block other programs' checkpoints. A second relay must not
 * keep one open. It would never renew that transaction, so no checkpoint could
 * finish and the WAL would grow without end. */
CASE(test_second_relay_does_not_block_checkpoints)
{
    struct relay other;

    (void)start_on(b, WITHOUT_RESET_BUG);
    sqlite_version = WITH_RESET_BUG;
    relay_init(&other, &b->w);
    relay_open(&other);
    relay_run_ms(&other, 30 * 1000);
    assert_true(foreign_checkpoint_finishes(b));
    relay_close(&other);
}

static void commit_once(void *app)
{
    sql_run(app, "PRAGMA user_version = 1");
}

/* The relay is about to checkpoint and waits for the write lock. Meanwhile,
 * another connection commits, which restarts the WAL. The relay must then skip
 * its checkpoint, which would waste three syncs and restart the WAL again. */
CASE(test_checkpoint_is_skipped_if_the_wal_has_just_restarted)
{
    struct housekeeper *h = &start_on(b, WITH_RESET_BUG)->e.housekeeper;
    const struct housekeeper_news news = {.has_changed = 1};

    sql_run(b->w.t.app, "CREATE TABLE big AS SELECT zeroblob(200000)");
    assert_ok(postbag__housekeeper_step(h, b->w.sim.mono_us, &news));
    b->w.sim.at_gate = commit_once;
    b->w.sim.at_gate_ctx = b->w.t.app;
    assert_ok(postbag__housekeeper_step(h, b->w.sim.mono_us, &news));
    assert_null(b->w.sim.at_gate);
    sql_run(b->w.t.app, "PRAGMA user_version = 2");
    assert_int_equal(wal_frames(b), 2);
}

CASE(test_wal_is_reused_once_a_long_read_transaction_has_ended)
{
    sqlite3 *reader;
    int64_t grown;

    (void)start_on(b, WITH_RESET_BUG);
    commit_and_step(b, 20);
    reader = open_reader(b);
    commit_and_step(b, 60);
    grown = wal_bytes(b);
    assert_true(grown > 2 * FRAMES * FRAME_BYTES);
    assert_int_equal(sqlite3_close(reader), SQLITE_OK);
    commit_and_step(b, 120);
    /* Once the reader has closed, the WAL is reused from its start. Only the first
     * of these 120 commits may still make the file grow. */
    assert_true(wal_bytes(b) < grown + 10 * FRAME_BYTES);
    assert_true(wal_frames(b) < 2 * FRAMES);
}

CASE(test_blocked_checkpoint_runs_once_a_long_write_transaction_ends)
{
    struct relay *r = start_on(b, WITH_RESET_BUG);

    for (int i = 0; i < 2 * FRAMES; i++)
        relay_put(r, "t", 1);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_run_ms(r, 1000);
    assert_true(wal_frames(b) - copied_frames(b) >= FRAMES);
    sql_run(b->w.t.app, "COMMIT");
    relay_idle_ms(r, 1000);
    relay_put(r, "t", 1); /* this commit restarts the WAL */
    relay_run_ms(r, 10);
    assert_true(wal_frames(b) < FRAMES);
    assert_int_equal(r->errors, 0);
}

CASE(test_full_disk_error_causes_one_early_checkpoint)
{
    int64_t before;

    (void)start_on(b, WITH_RESET_BUG);
    commit_and_step(b, FRAMES + 5);
    before = wal_frames(b);
    assert_in_range(before, 1, FRAMES - 1);
    report_full_disk(b);
    relay_tick(&b->r);
    commit_and_step(b, 1);
    assert_true(wal_frames(b) < before);
    assert_int_equal(copied_frames(b), 0);
}

/* On a full disk, a writer's commit fails if the WAL must grow.  The relay does not
 * see that error; it sees only that the file has changed.  It must still
 * checkpoint, so that the next commit can reuse the WAL from its start. */
CASE(test_idle_relay_checkpoints_on_a_full_disk)
{
    struct relay *r;

    sqlite_version = WITH_RESET_BUG;
    r = start(b);
    sql_run(b->w.t.app, "CREATE TABLE state AS SELECT zeroblob(100000) AS n");
    relay_run_ms(r, 20000);
    assert_true(wal_frames(b) > 20);
    b->w.sim.room.free_bytes = 0;
    /* Like a failed commit, this rollback leaves uncommitted frames in the WAL. */
    sql_run(b->w.t.app, "PRAGMA cache_size = 2; BEGIN;"
                        "UPDATE state SET n = randomblob(200000); ROLLBACK");
    assert_ok(postbag__engine_step(&r->e, POSTBAG_FILE_CHANGED, &r->next_us));
    relay_idle_ms(r, 11000);
    sql_run(b->w.t.app, "PRAGMA user_version = 1");
    relay_step(r);
    /* The relay's trigger for a full disk takes four of them, in the schema. */
    assert_in_range(wal_frames(b), 1, 6);
    assert_int_equal(r->errors, 0);
}

/* ---- commits during a checkpoint ---- */

/* If not NULL, this connection tries to commit during each checkpoint. */
static sqlite3 *rival;
static int checkpoints;
static int rival_commits;

/* This xSync hook of the database file runs in every checkpoint, and at no other
 * time.  It counts the checkpoints, and tries to commit during each. */
static int sync_database(sqlite3_file *file, int flags)
{
    if (rival != NULL) {
        checkpoints++;
        rival_commits += sqlite3_exec(rival, "UPDATE state SET n = n + 1", NULL,
                             NULL, NULL) == SQLITE_OK;
    }
    return hooked_db.real.xSync(file, flags);
}

static void commit_beside_rival(struct bench *b, int commits)
{
    sql_run(b->w.t.app, "CREATE TABLE state AS SELECT 0 AS n");
    (void)sqlite3_busy_timeout(b->w.t.app, 0);
    checkpoints = rival_commits = 0;
    rival = b->w.t.app;
    for (int i = 0; i < commits; i++) {
        sql_run(b->w.t.app, "UPDATE state SET n = n + 1");
        relay_step(&b->r);
    }
    rival = NULL;
}

CASE(test_wal_restarts_despite_commits_during_checkpoints)
{
    (void)start_on(b, WITHOUT_RESET_BUG);
    commit_beside_rival(b, 10 * FRAMES);
    assert_in_range(checkpoints, 9, 12);
}

static void copy_long_wal(struct bench *b, int version)
{
    sqlite_version = version;
    (void)start(b);
    sql_run(b->w.t.app, "CREATE TABLE big AS SELECT zeroblob(1100 * 4096)");
    commit_beside_rival(b, 3);
    assert_true(wal_frames(b) < 10);
}

CASE(test_long_checkpoint_allows_commits_if_sqlite_lacks_the_wal_reset_bug)
{
    copy_long_wal(b, WITHOUT_RESET_BUG);
    assert_int_equal(rival_commits, 1);
}

CASE(test_long_checkpoint_blocks_commits_if_sqlite_has_the_wal_reset_bug)
{
    copy_long_wal(b, WITH_RESET_BUG);
    assert_int_equal(rival_commits, 0);
}

/* A reader of the newest commit lets the checkpoint finish, and an older one does
 * not.  Both keep the WAL from restarting. */
static void fail_sync_beside_reader(struct bench *b, int later_commits)
{
    commit_and_step(b, 10);
    relay_run_ms(&b->r, 10 * 1000);
    sqlite3 *reader = open_reader(b);
    commit_and_step(b, later_commits);
    int64_t frames = wal_frames(b);
    postbag__note_wal_gap(&b->r.e.shared);
    relay_run_ms(&b->r, 10 * 1000);
    assert_in_range(wal_frames(b), frames, frames + 10);
    assert_int_equal(sqlite3_close(reader), SQLITE_OK);
    relay_run_ms(&b->r, 1000);
    assert_in_range(wal_frames(b), 1, 5);
    assert_int_equal(b->r.errors, 0);
}

CASE(test_wal_restarts_after_a_failed_sync_once_an_old_reader_ends)
{
    sqlite_version = WITHOUT_RESET_BUG;
    (void)start(b);
    fail_sync_beside_reader(b, 1);
}

CASE(test_wal_restarts_after_a_failed_sync_once_a_current_reader_ends)
{
    sqlite_version = WITH_RESET_BUG;
    (void)start(b);
    fail_sync_beside_reader(b, 0);
}

int main(void)
{
    hooked_db.hooks.xSync = sync_database;
    install_hooked_vfs();
    return run_cases();
}
