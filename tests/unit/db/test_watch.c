/* SPDX-License-Identifier: MIT */
/* Tests when the relay checks for commits by other connections. */
#include "db/watch.h"

#include <fcntl.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <unistd.h>

#include "postbag/linux.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct post *p, name)

enum { POLL_MS = 5000, NOW = 1000000 };

struct post {
    struct tempdb t;
    struct db db;
    struct watch w;
    int64_t now_us;
};

static int step(struct post *p, unsigned reasons)
{
    int changed = -1;

    assert_ok(postbag__watch_step(&p->w, p->now_us, reasons, &changed));
    postbag__watch_let_go(&p->w);
    return changed;
}

static int set_up(void **state)
{
    struct post *p = calloc(1, sizeof(*p));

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
    struct post *p = *state;

    postbag__db_close(&p->db);
    tempdb_remove(&p->t);
    free(p);
    return 0;
}

static void commit(struct post *p)
{
    sql_run(p->t.app, "INSERT INTO outbox(topic, payload) VALUES ('t', '')");
}

/* Steps at each deadline for this long.  Returns the number of wake-ups. */
static int wake_ups(struct post *p, int64_t ms)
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

CASE(test_watch_idle_wakes_for_the_safety_poll_only)
{
    assert_int_equal(wake_ups(p, 3600 * 1000), 3600 * 1000 / POLL_MS);
}

CASE(test_watch_poll_finds_a_commit_without_an_event)
{
    commit(p);
    assert_int_equal(step(p, 0), 0);
    p->now_us = postbag__watch_deadline(&p->w);
    assert_int_equal(p->now_us, NOW + POLL_MS * 1000);
    assert_int_equal(step(p, 0), 1);
    assert_int_equal(step(p, 0), 0);
}

CASE(test_watch_wake_up_causes_one_immediate_check)
{
    commit(p);
    p->now_us += 10;
    assert_int_equal(step(p, POSTBAG_WOKEN), 1);
    assert_int_equal(
        postbag__watch_deadline(&p->w), p->now_us + POLL_MS * 1000);
}

/* The file event comes with the write, but the commit is visible only later. */
CASE(test_watch_event_searches_until_the_commit_is_seen)
{
    int looks = 0;

    assert_int_equal(step(p, POSTBAG_FILE_CHANGED), 0);
    assert_int_equal(postbag__watch_deadline(&p->w) - p->now_us, 200);
    while (p->now_us < NOW + 30000) {
        p->now_us = postbag__watch_deadline(&p->w);
        assert_int_equal(step(p, 0), 0);
        looks++;
    }
    assert_in_range(looks, 7, 8); /* the intervals double */
    commit(p);
    p->now_us = postbag__watch_deadline(&p->w);
    assert_int_equal(step(p, 0), 1);
    /* The commit was found, so the fast polling ends. */
    assert_int_equal(
        postbag__watch_deadline(&p->w), p->now_us + POLL_MS * 1000);
}

CASE(test_watch_event_without_a_commit_ends_after_a_second)
{
    assert_int_equal(step(p, POSTBAG_FILE_CHANGED), 0);
    assert_in_range(wake_ups(p, 1100), 15, 22);
    assert_int_equal(wake_ups(p, POLL_MS - 200), 0);
    assert_int_equal(wake_ups(p, POLL_MS), 1);
}

/* An event that comes with a commit may belong to the next one. */
CASE(test_watch_event_beside_a_commit_keeps_searching)
{
    commit(p);
    assert_int_equal(step(p, POSTBAG_FILE_CHANGED), 1);
    assert_int_equal(postbag__watch_deadline(&p->w) - p->now_us, 200);
}

/* The guard provides the WAL index. */
CASE(test_watch_event_of_a_visible_commit_needs_no_search)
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
    struct post *post;
    const sqlite3_io_methods *real;
    int loses_locks;
} syncing;

/* Gives the watch the last file event while the writer is still syncing. */
static int step_and_sync(sqlite3_file *wal, int flags)
{
    struct post *p = syncing.post;
    char shm[sizeof(p->t.path) + 4];

    (void)snprintf(shm, sizeof(shm), "%s-shm", p->t.path);
    if (syncing.loses_locks)
        assert_ok(close(open(shm, O_RDONLY)));
    (void)step(p, POSTBAG_FILE_CHANGED);
    return syncing.real->xSync(wal, flags);
}

static void assert_found_at_the_first_poll(struct post *p, const char *sql)
{
    static sqlite3_io_methods methods;
    sqlite3_file *wal = NULL;

    assert_ok(sqlite3_file_control(
        p->t.app, "main", SQLITE_FCNTL_JOURNAL_POINTER, &wal));
    syncing.post = p;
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

CASE(test_watch_searches_while_a_commit_is_synced)
{
    assert_ok(postbag__guard_open(&p->db, postbag_linux_port()));
    sql_run(p->t.app, "PRAGMA synchronous = FULL; PRAGMA cache_size = 2");
    commit(p);
    assert_int_equal(step(p, POSTBAG_WOKEN), 1);
    assert_found_at_the_first_poll(p, "CREATE TABLE t(x)");
    /* This transaction spills its pages, and then overwrites their frames. */
    assert_found_at_the_first_poll(p,
        "BEGIN; INSERT INTO t SELECT randomblob(3000) FROM sqlite_master;"
        " UPDATE t SET x = randomblob(3000); COMMIT");
    /* This commit restarts the WAL, over frames with other salts. */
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

CASE(test_watch_reports_a_change_again_after_forget)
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
