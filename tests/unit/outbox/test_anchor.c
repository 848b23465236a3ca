/* SPDX-License-Identifier: MIT */
/* Tests how a running relay reacts when another program changes its database, for
 * example by restoring a backup. The database file is real. The transport and the
 * clock are simulated. */
#include <sqlite3.h>
#include <stdio.h>

#include "db_invariants.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { SOON_MS = 10000 };

static struct relay *start(struct bench *b)
{
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    return r;
}

static void deliver(struct relay *r, const char *prefix, int count)
{
    size_t sent = r->out->count;

    relay_put(r, prefix, count);
    relay_run_ms(r, SOON_MS);
    assert_int_equal(r->out->count, sent + (size_t)count);
}

static void copy(sqlite3 *to, sqlite3 *from)
{
    sqlite3_backup *backup = sqlite3_backup_init(to, "main", from, "main");

    assert_non_null(backup);
    assert_int_equal(sqlite3_backup_step(backup, -1), SQLITE_DONE);
    assert_int_equal(sqlite3_backup_finish(backup), SQLITE_OK);
}

static sqlite3 *back_up(struct bench *b)
{
    sqlite3 *backup = NULL;

    assert_int_equal(sqlite3_open(":memory:", &backup), SQLITE_OK);
    copy(backup, b->w.t.app);
    return backup;
}

static void restore(struct bench *b, sqlite3 *backup)
{
    copy(b->w.t.app, backup);
    assert_int_equal(sqlite3_close(backup), SQLITE_OK);
}

static const char *losses(struct bench *b)
{
    return sql_text(b->w.t.app, "SELECT n, reason FROM outbox_lost");
}

CASE(test_delivered_rows_are_still_purged_after_a_backup_is_restored)
{
    struct relay *r = start(b);
    sqlite3 *backup = back_up(b);

    deliver(r, "a", 1100);
    restore(b, backup);
    deliver(r, "b", 1100);
    assert_true(sql_get(b->w.t.app, "SELECT count(*) FROM outbox") < 512);
    assert_db_valid(&b->w.t);
}

CASE(test_pending_rows_are_sent_after_a_newer_backup_is_restored)
{
    struct relay *r = start(b);
    sqlite3 *older = back_up(b);
    sqlite3 *newer;

    deliver(r, "a", 20);
    relay_put(r, "waits", 5);
    newer = back_up(b);
    restore(b, older);
    deliver(r, "b", 30);
    restore(b, newer);
    relay_run_ms(r, SOON_MS);
    assert_int_equal(fake_count(r->out, "waits5"), 1);
    deliver(r, "c", 3);
    assert_db_valid(&b->w.t);
}

/* The relay is closed right after the backup is restored. So it tries to save
 * its cursor before it has read anything from the restored database. */
CASE(test_stale_cursor_is_not_saved_into_a_restored_backup)
{
    struct relay *r = start(b);
    sqlite3 *backup = back_up(b);

    relay_put(r, "a", 5);
    relay_run_ms(r, 1);
    assert_int_equal(r->out->count, 5);
    restore(b, backup);
    relay_close(r);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT max(acked) FROM outbox_cursor"), 0);
}

CASE(test_size_limits_are_applied_to_a_restored_backup)
{
    sqlite3 *backup = back_up(b);
    struct relay *r;

    b->r.options.max_rows = 500;
    r = start(b);
    deliver(r, "a", 5);
    restore(b, backup);
    deliver(r, "b", 5);
    assert_int_equal(
        sql_get(
            b->w.t.app, "SELECT value FROM outbox_meta WHERE key = 'max_rows'"),
        500);
}

CASE(test_rows_are_sent_again_if_the_cursor_is_moved_back)
{
    struct relay *r = start(b);

    deliver(r, "a", 10);
    sql_run(b->w.t.app, "UPDATE outbox_cursor SET acked = 7 WHERE lane = 0");
    relay_run_ms(r, SOON_MS);
    assert_string_equal(fake_topics(r->out, 10), "a8 a9 a10");
    assert_db_valid(&b->w.t);
}

CASE(test_rows_skipped_by_moving_the_cursor_are_recorded_as_discarded)
{
    struct relay *r = start(b);

    relay_put(r, "a", 10);
    sql_run(b->w.t.app, "UPDATE outbox_cursor SET acked = 7 WHERE lane = 0");
    relay_run_ms(r, SOON_MS);
    assert_string_equal(fake_topics(r->out, 0), "a8 a9 a10");
    assert_string_equal(losses(b), "7|discarded");
    assert_db_valid(&b->w.t);
}

CASE(test_new_rows_are_sent_even_if_the_stored_cursor_was_beyond_the_log)
{
    struct relay *r;

    sql_run(b->w.t.app, "UPDATE outbox_cursor SET acked = 1000");
    relay_open(r = &b->r);
    r->out->auto_settle = 1;
    relay_run_ms(r, SOON_MS);
    deliver(r, "a", 10);
    assert_db_valid(&b->w.t);
}

CASE(test_rows_deleted_by_another_program_are_recorded_as_discarded)
{
    struct relay *r = start(b);

    relay_put(r, "a", 10);
    sql_run(b->w.t.app, "DELETE FROM outbox WHERE seq BETWEEN 3 AND 5");
    relay_run_ms(r, SOON_MS);
    assert_int_equal(r->out->count, 7);
    assert_string_equal(losses(b), "3|discarded");
    assert_has(r->log, "3 messages were deleted");
    assert_db_valid(&b->w.t);
}

/* The test changes the stream id and then puts a message. To the relay this
 * looks like an ordinary put, after which it does not reread the stream id at
 * once. It must still notice the new id before it sends the message. */
CASE(test_relay_notices_a_new_stream_id_before_it_sends_the_next_message)
{
    struct relay *r = start(b);

    deliver(r, "a", 3);
    sql_run(b->w.t.app,
        "UPDATE outbox_meta SET value = zeroblob(16) WHERE key = 'stream'");
    relay_put(r, "b", 1);
    relay_step(r);
    assert_true(r->out->count == 3 || r->out->connects == 2);
    relay_run_ms(r, SOON_MS);
    assert_int_equal(r->out->connects, 2);
    assert_int_equal(fake_count(r->out, "b1"), 1);
}

CASE(test_rows_are_resent_if_the_cursor_is_moved_back_just_before_a_put)
{
    struct relay *r = start(b);

    deliver(r, "a", 10);
    sql_run(b->w.t.app, "UPDATE outbox_cursor SET acked = 8 WHERE lane = 0");
    relay_put(r, "b", 1);
    relay_run_ms(r, SOON_MS);
    assert_string_equal(fake_topics(r->out, 10), "a9 a10 b1");
    assert_db_valid(&b->w.t);
}

CASE(test_vacuum_and_new_tables_cause_no_reconnect)
{
    struct relay *r = start(b);

    deliver(r, "a", 300);
    sql_run(b->w.t.app, "CREATE TABLE theirs(x); VACUUM");
    deliver(r, "b", 10);
    assert_int_equal(r->out->connects, 1);
}

/* After the restore, one relay creates a new stream id. The other relay must
 * adopt that id, and must not create yet another one. */
CASE(test_two_relays_agree_on_one_new_stream_id_after_a_restore)
{
    static struct relay other;
    struct relay *r = start(b);
    sqlite3 *backup;

    relay_init(&other, &b->w);
    other.options.dest = "other";
    other.options.dest_from = "oldest";
    relay_open(&other);
    other.out->auto_settle = 1;
    backup = back_up(b);
    deliver(r, "a", 5);
    relay_run_ms(&other, SOON_MS);
    restore(b, backup);
    for (int i = 0; i < 4; i++) {
        deliver(r, "b", 1);
        relay_run_ms(&other, SOON_MS);
    }
    assert_int_equal(fake_count(other.out, "b1"), 4);
    assert_int_equal(r->out->connects, 2);
    assert_int_equal(other.out->connects, 2);
    relay_close(&other);
}

CASE(test_put_is_refused_after_the_database_file_was_removed)
{
    const struct postbag_writer_config config = {.struct_size = sizeof(config),
        .db = b->w.t.app,
        .port = &b->w.sim.port};
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};
    struct postbag_writer *w;

    assert_ok(postbag_writer_open(&w, &config, NULL));
    assert_ok(postbag_begin(w));
    assert_ok(postbag_put(w, &m, NULL));
    assert_ok(postbag_commit(w));
    assert_int_equal(remove(b->w.t.path), 0);
    sim_pass_ms(&b->w.sim, 1000);
    assert_ok(postbag_begin(w));
    assert_int_equal(postbag_put(w, &m, NULL), POSTBAG_ESTORAGE);
    postbag_rollback(w);
    postbag_writer_close(w);
}

int main(void)
{
    return run_cases();
}
