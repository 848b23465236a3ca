/* SPDX-License-Identifier: MIT */
/* A lost message reaches the back end long after the broker first accepted it.  A backup
 * from between lacks it, so a resend since that backup must include it. */
#include "admin/resend_store.h"
#include "mock_consumer.h"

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

int main(void)
{
    return run_cases();
}
