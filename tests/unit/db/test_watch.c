/* SPDX-License-Identifier: MIT */
/* Tests the watch, with which the relay detects commits by other connections. */
#include "db/watch.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <unistd.h>

#include "postbag/linux.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *p, name)

enum { POLL_MS = 5000, NOW = 1000000 };

struct fixture {
    struct tempdb t;
    struct db db;
    struct watch w;
    int64_t now_us;
};

static int step(struct fixture *p, unsigned reasons)
{
    int changed = -1;

    assert_ok(postbag__watch_step(&p->w, p->now_us, reasons, &changed));
    postbag__watch_let_go(&p->w);
    return changed;
}

static int set_up(void **state)
{
    struct fixture *p = calloc(1, sizeof(*p));

    assert_non_null(p);
    tempdb_make_outbox(&p->t);
    assert_ok(postbag__db_open(&p->db, p->t.path, DB_WRITE, DB_NORMAL, 0));
    postbag__watch_init(&p->w, &p->db, POLL_MS);
    p->now_us = NOW;
    assert_int_equal(step(p, 0), 1); /* the first check reports a change */
    assert_int_equal(step(p, 0), 0);
    *state = p;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *p = *state;

    postbag__db_close(&p->db);
    tempdb_remove(&p->t);
    free(p);
    return 0;
}

static void commit(struct fixture *p)
{
    sql_run(p->t.app, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
}

/* Lets `ms` milliseconds pass, and steps the watch at each deadline that it
 * asks for. Returns the number of these wake-ups. */
static int wake_ups(struct fixture *p, int64_t ms)
{
    int64_t end = p->now_us + ms * 1000;
    int count = 0;

    while (postbag__watch_deadline(&p->w) <= end) {
        p->now_us = postbag__watch_deadline(&p->w);
        assert_int_equal(step(p, 0), 0);
        count++;
    }
    p->now_us = end;
    return count;
}

CASE(test_idle_watch_wakes_only_once_per_poll_interval)
{
    assert_int_equal(wake_ups(p, 3600 * 1000), 3600 * 1000 / POLL_MS);
}

CASE(test_poll_finds_a_commit_without_a_file_event)
{
    commit(p);
    assert_int_equal(step(p, 0), 0);
    p->now_us = postbag__watch_deadline(&p->w);
    assert_int_equal(p->now_us, NOW + POLL_MS * 1000);
    assert_int_equal(step(p, 0), 1);
    assert_int_equal(step(p, 0), 0);
}

CASE(test_wake_up_causes_one_immediate_check)
{
    commit(p);
    p->now_us += 10;
    assert_int_equal(step(p, POSTBAG_WOKEN), 1);
    assert_int_equal(
        postbag__watch_deadline(&p->w), p->now_us + POLL_MS * 1000);
}

/* The file-change event arrives when the WAL is written, but the commit becomes
 * visible only later. So the watch polls quickly until it sees the commit. */
CASE(test_file_event_starts_fast_polling_until_the_commit_is_seen)
{
    int looks = 0;

    assert_int_equal(step(p, POSTBAG_FILE_CHANGED), 0);
    assert_int_equal(postbag__watch_deadline(&p->w) - p->now_us, 200);
    while (p->now_us < NOW + 30000) {
        p->now_us = postbag__watch_deadline(&p->w);
        assert_int_equal(step(p, 0), 0);
        looks++;
    }
    /* There are so few polls because the interval doubles each time. */
    assert_in_range(looks, 7, 8);
    commit(p);
    p->now_us = postbag__watch_deadline(&p->w);
    assert_int_equal(step(p, 0), 1);
    /* The commit was found, so the fast polling ends. */
    assert_int_equal(
        postbag__watch_deadline(&p->w), p->now_us + POLL_MS * 1000);
}

CASE(test_fast_polling_ends_after_ten_seconds_without_a_commit)
{
    assert_int_equal(step(p, POSTBAG_FILE_CHANGED), 0);
    assert_in_range(wake_ups(p, 1100), 15, 22);
    assert_int_equal(wake_ups(p, 9000), 90);
    assert_int_equal(wake_ups(p, POLL_MS - 200), 0);
    assert_int_equal(wake_ups(p, POLL_MS), 1);
}

/* The watch gets a file-change event and finds a commit. But the event may come
 * from a second commit that is not yet visible. So the watch must still poll
 * quickly. */
CASE(test_file_event_starts_fast_polling_even_if_a_commit_is_found)
{
    commit(p);
    assert_int_equal(step(p, POSTBAG_FILE_CHANGED), 1);
    assert_int_equal(postbag__watch_deadline(&p->w) - p->now_us, 200);
}

/* postbag__guard_open lets the watch read the WAL index. Here the index shows
 * that the commit has ended. The watch has nothing to wait for, so a
 * file-change event does not start fast polling. */
CASE(test_watch_skips_fast_polling_if_the_wal_index_shows_a_finished_commit)
{
    assert_ok(postbag__guard_open(&p->db, postbag_linux_port()));
    commit(p);
    assert_int_equal(step(p, POSTBAG_FILE_CHANGED), 1);
    assert_int_equal(wake_ups(p, POLL_MS - 1), 0);
    assert_ok(
        postbag__exec(&p->db, "UPDATE outbox_dest SET epoch = epoch + 1"));
    assert_int_equal(step(p, POSTBAG_FILE_CHANGED), 0);
    assert_int_equal(wake_ups(p, POLL_MS - 1), 0);
}

static struct {
    struct fixture *fixture;
    const sqlite3_io_methods *real;
    int loses_locks;
} syncing;

/* Replaces the WAL's xSync, and passes a file-change event to the watch before the
 * sync. The commit is written by then, but becomes visible only after the sync, and
 * no further event announces that. */
static int step_and_sync(sqlite3_file *wal, int flags)
{
    struct fixture *p = syncing.fixture;
    char shm[sizeof(p->t.path) + 4];

    (void)snprintf(shm, sizeof(shm), "%s-shm", p->t.path);
    if (syncing.loses_locks)
        assert_ok(close(open(shm, O_RDONLY)));
    (void)step(p, POSTBAG_FILE_CHANGED);
    return syncing.real->xSync(wal, flags);
}

static void assert_found_at_the_first_poll(struct fixture *p, const char *sql)
{
    static sqlite3_io_methods methods;
    sqlite3_file *wal = NULL;

    assert_ok(sqlite3_file_control(
        p->t.app, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal));
    syncing.fixture = p;
    syncing.real = wal->pMethods;
    methods = *wal->pMethods;
    methods.xSync = step_and_sync;
    wal->pMethods = &methods;
    sql_run(p->t.app, "%s", sql);
    wal->pMethods = syncing.real;
    assert_int_equal(postbag__watch_deadline(&p->w) - p->now_us, 200);
    p->now_us += 200;
    assert_int_equal(step(p, 0), 1);
    assert_int_equal(wake_ups(p, POLL_MS - 1), 0);
}

CASE(test_watch_polls_fast_while_a_commit_is_being_synced)
{
    assert_ok(postbag__guard_open(&p->db, postbag_linux_port()));
    sql_run(p->t.app, "PRAGMA synchronous = FULL; PRAGMA cache_size = 2");
    commit(p);
    assert_int_equal(step(p, POSTBAG_WOKEN), 1);
    assert_found_at_the_first_poll(p, "CREATE TABLE t(x)");
    /* The watch must also find a commit that overwrites its own WAL frames. This
     * transaction outgrows the page cache, so its INSERT writes frames before the
     * commit. Its UPDATE then overwrites them. */
    assert_found_at_the_first_poll(p,
        "BEGIN; INSERT INTO t SELECT randomblob(3000) FROM sqlite_master;"
        " UPDATE t SET x = randomblob(3000); COMMIT");
    /* The watch must also find a commit in a reused WAL. After this checkpoint, the
     * next commit writes from the start of the WAL, over stale frames. */
    sql_run(p->t.app, "PRAGMA wal_checkpoint(RESTART)");
    (void)step(p, POSTBAG_WOKEN);
    assert_found_at_the_first_poll(p, "INSERT INTO t VALUES (1)");
    syncing.loses_locks = 1;
    assert_found_at_the_first_poll(p, "INSERT INTO t VALUES (2)");
}

CASE(test_watch_ignores_its_own_commits)
{
    assert_ok(postbag__begin(&p->db, DB_NORMAL));
    assert_ok(
        postbag__exec(&p->db, "UPDATE outbox_dest SET epoch = epoch + 1"));
    assert_ok(postbag__commit(&p->db));
    assert_int_equal(step(p, POSTBAG_WOKEN), 0);
}

CASE(test_commit_is_reported_again_after_the_watch_has_forgotten_it)
{
    commit(p);
    assert_int_equal(step(p, POSTBAG_WOKEN), 1);
    postbag__watch_forget(&p->w, p->now_us + 100);
    assert_int_equal(postbag__watch_deadline(&p->w), p->now_us + 100);
    p->now_us += 100;
    assert_int_equal(step(p, 0), 1);
    assert_int_equal(step(p, 0), 0);
}

int main(void)
{
    return run_cases();
}
