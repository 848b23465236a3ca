/* SPDX-License-Identifier: MIT */
/* Tests the length of the WAL, and how checkpoints and pins affect it. A pin is
 * a read transaction that is kept open. */
#include <sqlite3.h>
#include <stdlib.h>

#include "db/db.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct fixture *d, name)

struct fixture {
    struct tempdb t;
    struct db db;
};

static int set_up(void **state)
{
    struct fixture *d = calloc(1, sizeof(*d));

    assert_non_null(d);
    tempdb_make_outbox(&d->t);
    (void)sql_text(d->t.app, "PRAGMA wal_autocheckpoint=0");
    assert_ok(postbag__db_open(&d->db, d->t.path, DB_WRITE, DB_NORMAL, 0));
    *state = d;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *d = *state;

    postbag__db_close(&d->db);
    tempdb_remove(&d->t);
    free(d);
    return 0;
}

static void commit(struct fixture *d, int times)
{
    for (int i = 0; i < times; i++)
        sql_run(d->t.app, "UPDATE outbox_dest SET epoch = epoch + 1");
}

/* Runs a query, because a connection opens the WAL only at its first read. */
static void read_once(struct fixture *d)
{
    int64_t epoch;

    assert_ok(SQL_GET(&d->db, "SELECT epoch FROM outbox_dest", SQL_TO(&epoch)));
}

static int64_t frames(struct fixture *d)
{
    int64_t n = -1;

    read_once(d);
    assert_ok(postbag__wal_frames(&d->db, &n));
    return n;
}

static void checkpoint_all(struct fixture *d)
{
    int total = 0;
    int done = 0;

    assert_ok(postbag__checkpoint(&d->db, &total, &done));
    assert_int_equal(total, done);
}

CASE(test_wal_frame_count_rises_with_each_written_frame)
{
    int64_t before = frames(d);

    commit(d, 10);
    assert_int_equal(frames(d), before + 10);
}

/* After a restart of the WAL, new frames overwrite the start of its file, and old
 * frames remain after them. Those old frames must not be counted. */
CASE(test_wal_frame_count_excludes_frames_from_before_a_restart)
{
    int64_t bytes, again;

    commit(d, 50);
    checkpoint_all(d);
    assert_ok(postbag__wal_bytes(&d->db, &bytes));
    commit(d, 3);
    assert_int_equal(frames(d), 3);
    assert_ok(postbag__wal_bytes(&d->db, &again));
    assert_int_equal(again, bytes);
    assert_true(bytes > 50 * 4096);
}

CASE(test_checkpoint_stops_at_the_snapshot_of_the_oldest_reader)
{
    struct sqlite3 *reader;
    int total = 0;
    int done = 0;

    commit(d, 5);
    checkpoint_all(d);
    reader = tempdb_connect(&d->t);
    sql_run(reader, "BEGIN");
    (void)sql_get(reader, "SELECT epoch FROM outbox_dest");
    commit(d, 5);
    assert_ok(postbag__checkpoint(&d->db, &total, &done));
    assert_true(done < total);
    sql_run(reader, "COMMIT");
    (void)sqlite3_close(reader);
    checkpoint_all(d);
}

CASE(test_pinned_snapshot_hides_later_commits_and_limits_checkpoints)
{
    struct db other;
    int64_t before, now;
    int total, done;
    static const char epoch[] = "SELECT epoch FROM outbox_dest";

    assert_ok(postbag__db_open(&other, d->t.path, DB_WRITE, DB_NORMAL, 0));
    assert_ok(SQL_GET(&d->db, epoch, SQL_TO(&before)));
    assert_ok(postbag__pin(&d->db));
    commit(d, 5);
    assert_ok(SQL_GET(&d->db, epoch, SQL_TO(&now)));
    assert_int_equal(now, before);
    assert_ok(postbag__checkpoint(&other, &total, &done));
    assert_true(done < total);
    postbag__rollback(&d->db);
    assert_ok(SQL_GET(&d->db, epoch, SQL_TO(&now)));
    assert_int_equal(now, before + 5);
    postbag__db_close(&other);
}

CASE(test_failed_snapshot_pin_leaves_no_transaction_open)
{
    sql_run(d->t.app, "DROP VIEW outbox_status; DROP TABLE outbox_meta");
    assert_int_equal(postbag__pin(&d->db), POSTBAG_ESCHEMA);
    assert_int_equal(postbag__in_transaction(&d->db), 0);
}

CASE(test_wal_sync_works_before_and_after_the_first_read)
{
    struct db fresh;

    assert_ok(postbag__db_open(&fresh, d->t.path, DB_WRITE, DB_NORMAL, 0));
    assert_ok(postbag__sync_wal(&fresh));
    postbag__db_close(&fresh);
    commit(d, 1);
    read_once(d);
    assert_ok(postbag__sync_wal(&d->db));
}

int main(void)
{
    return run_cases();
}
