/* SPDX-License-Identifier: MIT */
/* A message that is lost, or waits at the broker, reaches the back end long after the broker
 * first accepted it.  A backup from between lacks it, so a resend since then must include it. */
#include "admin/resend_store.h"
#include "mock_consumer.h"
#include "outbox/dest_store.h"
#include "schema/fragments.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

enum { WINDOW = 10, OTHERS = 3 * WINDOW };

static void start(struct bench *b)
{
    b->r.options.keep_rows = 1000;
    b->r.options.receipt_window = WINDOW;
    serve_s(bench_up(b), 1);
}

/* Lets the broker lose the first of two messages of a key, while others overtake them. */
static void lose_first(struct bench *b)
{
    start(b);
    consumer.loses_payload = "first";
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, key)"
                        " VALUES ('k', 'first', 'k'), ('k', 'second', 'k')");
    relay_put(&b->r, "t/", OTHERS);
    serve_s(&b->r, 20);
}

/* Makes a backup of the back end, and returns its time. */
static int64_t back_up(struct bench *b)
{
    int64_t now_ms = sender_wall_ms(&b->r.sender->ctx);

    assert_int_equal(count_of("got WHERE topic GLOB 't*'"), OTHERS);
    sql_run(consumer.db, "DROP TABLE IF EXISTS backup;"
                         "CREATE TABLE backup AS SELECT * FROM wire");
    return now_ms;
}

static void resend(struct bench *b, int64_t since_ms)
{
    assert_ok(postbag__resend(&b->r.sender->ctx.dest, since_ms));
}

static void restore(struct bench *b, int64_t since_ms)
{
    sql_run(consumer.db, "DELETE FROM wire;"
                         "INSERT INTO wire SELECT * FROM backup");
    assert_string_equal(payloads_on("k"), "");
    resend(b, since_ms);
    next_relay(b);
    start(b);
    serve_s(&b->r, 20);
}

static void let_both_arrive(struct bench *b)
{
    consumer.loses_payload = NULL;
    for (int i = 0; i < 200 && count_of("got WHERE topic = 'k'") == 0; i++)
        serve_s(&b->r, 1);
    serve_s(&b->r, 20);
    assert_string_equal(payloads_on("k"), "first second");
}

static int64_t confirmed(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT confirmed FROM outbox_receipt WHERE lane = 0");
}

CASE(test_restore_gets_a_message_and_its_follower_that_arrived_after_the_backup)
{
    lose_first(b);
    int64_t backup_ms = back_up(b);
    let_both_arrive(b);
    restore(b, backup_ms);
    assert_string_equal(payloads_on("k"), "first second");
}

CASE(test_restore_gets_a_message_whose_receipt_went_to_the_next_relay)
{
    lose_first(b);
    int64_t backup_ms = back_up(b);
    consumer.loses_payload = NULL;
    for (int i = 0; i < 200 && count_of("got WHERE topic = 'k'") == 0; i++) {
        if (consumer.pending_request[0] != '\0')
            consumer_answer(&b->r);
        relay_run_ms(&b->r, 250);
    }
    assert_true(count_of("got WHERE topic = 'k'") > 0);
    relay_kill(&b->r);
    next_relay(b);
    start(b);
    serve_s(&b->r, 40);
    assert_string_equal(payloads_on("k"), "first second");
    restore(b, backup_ms);
    assert_string_equal(payloads_on("k"), "first second");
}

CASE(test_restore_gets_a_lost_message_that_was_requeued_after_the_backup)
{
    start(b);
    consumer.loses = "k";
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload) VALUES ('k', 'a')");
    relay_put(&b->r, "t/", OTHERS);
    for (int i = 0; i < 300 && sql_get(b->w.t.app,
                                   "SELECT count(*) FROM outbox_held") == 0;
         i++)
        serve_s(&b->r, 1);
    int64_t backup_ms = back_up(b);
    consumer.loses = NULL;
    next_relay(b);
    sql_run(b->w.t.app, "UPDATE outbox_held SET state = 'retry', attempts = 0,"
                        " dead_ms = NULL, error = NULL");
    start(b);
    serve_s(&b->r, 20);
    assert_string_equal(payloads_on("k"), "a");
    restore(b, backup_ms);
    assert_string_equal(payloads_on("k"), "a");
}

CASE(test_second_restore_gets_what_the_first_one_has_fetched)
{
    lose_first(b);
    int64_t backup_ms = back_up(b);
    let_both_arrive(b);
    int64_t restore_ms = sender_wall_ms(&b->r.sender->ctx);
    restore(b, backup_ms);
    restore(b, restore_ms);
    assert_string_equal(payloads_on("k"), "first second");
}

CASE(test_backup_after_the_late_receipt_goes_back_one_window)
{
    lose_first(b);
    let_both_arrive(b);
    resend(b, back_up(b));
    assert_int_equal(confirmed(b), 2 + OTHERS - WINDOW);
}

CASE(test_no_time_is_stored_without_a_loss)
{
    b->r.options.receipt_topics = "t/#";
    start(b);
    relay_put(&b->r, "t/", 1);
    relay_put(&b->r, "plain", OTHERS);
    relay_put(&b->r, "t/", OTHERS);
    serve_s(&b->r, 20);
    resend(b, 0);
    next_relay(b)->options.receipt_topics = "t/#";
    start(b);
    serve_s(&b->r, 20);
    assert_int_equal(confirmed(b), 1 + 2 * OTHERS);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_late"), 0);
}

/* ---- rows that take no place in the receipt window ---- */

static void put_rows(
    struct bench *b, int count, const char *columns, const char *values)
{
    sql_run(b->w.t.app,
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n"
        " WHERE i < %d) INSERT INTO outbox(payload, %s) SELECT '', %s FROM n",
        count, columns, values);
}

/* The workers are stopped, so the message on `k` will wait at the broker. */
static void stop_workers(struct bench *b)
{
    start(b);
    consumer.is_unresponsive = 1;
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload) VALUES ('k', 'a')");
}

/* Makes an empty backup, and lets the workers confirm everything.  Returns its time. */
static int64_t back_up_and_start_workers(struct bench *b)
{
    serve_s(&b->r, 3);
    assert_int_equal(sql_get(b->w.t.app, "SELECT acked FROM outbox_cursor"
                                         " WHERE dest = 'main' AND lane = 0"),
        sql_get(b->w.t.app, "SELECT max(seq) FROM outbox"));
    int64_t backup_ms = sender_wall_ms(&b->r.sender->ctx);

    consumer.is_unresponsive = 0;
    serve_s(&b->r, 30);
    assert_int_equal(
        confirmed(b), sql_get(b->w.t.app, "SELECT max(seq) FROM outbox"));
    sql_run(consumer.db, "DELETE FROM wire");
    return backup_ms;
}

static void assert_recovered(struct bench *b, int64_t backup_ms, int notes)
{
    const struct postbag_config options = b->r.options;
    int64_t written = sql_get(b->w.t.app, "SELECT count(*) FROM outbox_late");

    resend(b, backup_ms);
    next_relay(b)->options.receipt_topics = options.receipt_topics;
    b->r.options.raw_topics = options.raw_topics;
    start(b);
    serve_s(&b->r, 20);
    assert_string_equal(payloads_on("k"), "a");
    assert_int_equal(written, notes);
}

CASE(test_restore_gets_a_message_before_many_outside_receipt_topics)
{
    b->r.options.receipt_topics = "k";
    stop_workers(b);
    relay_put(&b->r, "t/", OTHERS);
    assert_recovered(b, back_up_and_start_workers(b), 0);
}

CASE(test_restore_gets_a_message_before_many_raw_ones)
{
    b->r.options.raw_topics = "t/#";
    stop_workers(b);
    relay_put(&b->r, "t/", OTHERS);
    assert_recovered(b, back_up_and_start_workers(b), 0);
}

static void add_other_destination(struct bench *b)
{
    assert_ok(
        postbag__dest_add(b->r.sender->ctx.db, "other", POSTBAG_FROM_NOW));
}

CASE(test_restore_gets_a_message_before_many_for_another_destination)
{
    stop_workers(b);
    add_other_destination(b);
    put_rows(b, OTHERS, "topic, dest", "'t', 'other'");
    assert_recovered(b, back_up_and_start_workers(b), 0);
}

/* outbox_lost keeps the seqs of only so many drops, and merges older ones into totals. */
static void forget_seqs_of_drops(struct bench *b)
{
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sum(n) >= %d FROM outbox_lost", 2 * WINDOW),
        1);
    sql_run(b->w.t.app,
        "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)"
        " SELECT dest, lo, hi, n, bytes, reason, at_ms, 0 FROM outbox_lost"
        " WHERE exact" DROP_MERGE "; DELETE FROM outbox_lost WHERE exact");
}

CASE(test_restore_gets_a_message_before_many_expired_ones)
{
    stop_workers(b);
    put_rows(b, OTHERS, "topic, ttl_ms, created_ms", "'t', 1, 1750000000000");
    int64_t backup_ms = back_up_and_start_workers(b);
    forget_seqs_of_drops(b);
    assert_recovered(b, backup_ms, 1);
}

/* A second destination that has reserved the rows keeps them in the log. */
CASE(test_restore_gets_a_message_before_many_replaced_ones)
{
    stop_workers(b);
    add_other_destination(b);
    sql_run(b->w.t.app,
        "UPDATE outbox_cursor SET sent_hi = 100 WHERE dest = 'other'");
    put_rows(b, OTHERS, "topic, coalesce", "'t', 'state'");
    int64_t backup_ms = back_up_and_start_workers(b);
    forget_seqs_of_drops(b);
    assert_recovered(b, backup_ms, 1);
}

CASE(test_resend_goes_back_one_window_of_the_rows_that_need_a_receipt)
{
    b->r.options.receipt_topics = "t";
    start(b);
    put_rows(b, 2 * OTHERS, "topic", "iif(i % 2, 'plain', 't')");
    put_rows(b, 2 * OTHERS, "topic, priority", "iif(i % 2, 'plain', 't'), 2");
    serve_s(&b->r, 30);
    resend(b, sender_wall_ms(&b->r.sender->ctx));
    /* Only the even seqs need a receipt. */
    assert_int_equal(confirmed(b), 2 * (OTHERS - WINDOW) + 1);
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT confirmed FROM outbox_receipt WHERE lane = 2"),
        2 * OTHERS + 2 * (OTHERS - WINDOW) + 1);
}

int main(void)
{
    return run_cases();
}
