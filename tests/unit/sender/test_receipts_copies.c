/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/* Tests receipts across restarts, and after the database is replaced by an older
 * copy without the relay's knowledge. */
#include "mock_consumer.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

static void copy_database(sqlite3 *to, sqlite3 *from)
{
    sqlite3_backup *copy = sqlite3_backup_init(to, "main", from, "main");

    assert_non_null(copy);
    assert_int_equal(sqlite3_backup_step(copy, -1), SQLITE_DONE);
    assert_int_equal(sqlite3_backup_finish(copy), SQLITE_OK);
}

static sqlite3 *back_up(struct bench *b)
{
    sqlite3 *backup = NULL;

    assert_int_equal(sqlite3_open(":memory:", &backup), SQLITE_OK);
    copy_database(backup, b->w.t.app);
    return backup;
}

static void restore(struct bench *b, sqlite3 *backup)
{
    copy_database(b->w.t.app, backup);
    assert_int_equal(sqlite3_close(backup), SQLITE_OK);
}

/* Restores the backup and puts 150 new rows. The first 100 get seqs that the
 * consumer has already received with the old rows. The first send of each new row
 * is lost on the way to the consumer. Asserts that the relay resends all new rows,
 * instead of treating the reused seqs as confirmed. */
static void assert_new_rows_arrive(struct bench *b, sqlite3 *backup)
{
    struct relay *r = next_relay(b);

    restore(b, backup);
    relay_put(r, "new", 150);
    consumer.loses = "*";
    relay_run_ms(bench_up(b), 2000);
    consumer.loses = NULL;
    next_relay(b);
    serve_s(bench_up(b), 60);
    assert_int_equal(count_of("got WHERE topic GLOB 'new*'"), 150);
}

CASE(test_receipts_from_before_a_restore_do_not_confirm_new_rows)
{
    struct relay *r = bench_up(b);
    sqlite3 *backup = back_up(b);

    relay_put(r, "old", 100);
    serve_s(r, 10);
    assert_new_rows_arrive(b, backup);
}

CASE(test_new_rows_arrive_after_restoring_a_backup_made_with_receipts_off)
{
    struct relay *r;
    sqlite3 *backup;

    b->r.options.receipt_topic = POSTBAG_NO_RECEIPTS;
    r = bench_up(b);
    backup = back_up(b);
    relay_put(r, "old", 100);
    serve_s(r, 10);
    assert_new_rows_arrive(b, backup);
}

CASE(test_held_row_that_reuses_a_seq_after_a_restore_needs_its_own_receipt)
{
    struct relay *r;
    sqlite3 *backup;

    b->r.options.receipt_topic = POSTBAG_NO_RECEIPTS;
    r = bench_up(b);
    backup = back_up(b);
    relay_put(r, "old", 1);
    serve_s(r, 2);
    r = next_relay(b);
    restore(b, backup);
    relay_put(r, "new", 1);
    r->options.receipt_topic = POSTBAG_NO_RECEIPTS;
    r->out->reason = 0x87;
    consumer.loses = "*";
    relay_run_ms(bench_up(b), 2000);
    next_relay(b);
    serve_s(bench_up(b), 10);
    consumer.loses = NULL;
    serve_s(r, 60);
    assert_string_equal(payloads_on("new1"), "payload");
}

/* The SQL below imitates a run of release 0.2.0.  That release takes the lease and
 * moves the cursors, but does not record under which stream it sent the rows. */
CASE(test_old_receipts_do_not_confirm_rows_that_an_older_release_sent)
{
    struct relay *r = bench_up(b);
    sqlite3 *backup = back_up(b);

    relay_put(r, "old", 10);
    serve_s(r, 10);
    r = next_relay(b);
    restore(b, backup);
    relay_put(r, "new", 10);
    sql_run(b->w.t.app,
        "UPDATE outbox_dest SET epoch = epoch + 1;"
        "UPDATE outbox_receipt SET epoch = epoch + 1;"
        "UPDATE outbox_cursor SET (acked, sent_hi, settled_rows, delivered,"
        " settled_bytes) = (10, 10, 10, 10, 111) WHERE lane = 0");
    serve_s(bench_up(b), 60);
    assert_int_equal(count_of("got WHERE topic GLOB 'new*'"), 10);
}

static void run_without_answers(struct bench *b, int runs)
{
    consumer.is_unresponsive = 1;
    for (int i = 0; i < runs; i++) {
        char prefix[16];

        (void)snprintf(prefix, sizeof(prefix), "t%d-", i);
        relay_put(&b->r, prefix, 2);
        relay_run_ms(bench_up(b), 2000);
        if (i % 2 == 0)
            relay_kill(&b->r);
        next_relay(b);
    }
    consumer.is_unresponsive = 0;
}

static int64_t confirmed(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT confirmed FROM outbox_receipt WHERE lane = 0");
}

CASE(test_restarts_resend_nothing_and_keep_the_sequence_ascending)
{
    run_without_answers(b, 30);
    serve_s(bench_up(b), 30);
    assert_int_equal(confirmed(b), 60);
    assert_int_equal(count_of("wire"), 60);
    assert_int_equal(count_of("wire a, wire z WHERE a.rowid < z.rowid"
                              " AND a.sequence >= z.sequence"),
        0);
}

CASE(test_all_rows_are_confirmed_after_forty_restarts)
{
    run_without_answers(b, 40);
    serve_s(bench_up(b), 60);
    assert_int_equal(confirmed(b), 80);
    assert_in_range(count_of("wire"), 80, 100);
}

CASE(test_a_resend_after_a_restart_keeps_its_sequence)
{
    consumer.loses = "*";
    run_without_answers(b, 2);
    consumer.loses = NULL;
    serve_s(bench_up(b), 30);
    assert_int_equal(count_of("got"), 4);
    assert_int_equal(count_of("(SELECT DISTINCT sequence FROM wire)"), 4);
}

int main(void)
{
    return run_cases();
}
