/* SPDX-License-Identifier: MIT */
/* Tests the option receipt_window, and receipt requests that must fit a broker's
 * packet limit. */
#include "mock_consumer.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static void put_rows(struct bench *b, const char *topic, int lane, int count)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, priority) WITH RECURSIVE n(i) AS"
        " (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT %s, 'x', %d FROM n",
        count, topic, lane);
}

static void assert_alarms_leave_without_a_consumer(struct bench *b)
{
    consumer.is_unresponsive = 1;
    put_rows(b, "'alarm'", 3, 100);
    serve_s(&b->r, 1);
    assert_int_equal(count_of("wire WHERE topic = 'alarm'"), 100);
}

CASE(test_alarms_are_not_slowed_by_unconfirmed_bulk_messages)
{
    consumer.loses = "bulk";
    put_rows(*state, "'bulk'", 0, 2000);
    serve_s(bench_up(*state), 20);
    assert_alarms_leave_without_a_consumer(*state);
}

CASE_OF(set_up, tear_down, struct bench *b,
    test_receipt_window_recovers_once_missing_messages_have_been_resent)
{
    b->r.options.receipt_window = 120;
    consumer.loses = "early";
    put_rows(b, "'early'", 3, 40);
    serve_s(bench_up(b), 20);
    consumer.loses = NULL;
    serve_s(&b->r, 60);
    assert_int_equal(count_of("got"), 40);
    assert_alarms_leave_without_a_consumer(b);
}

/* Sends 1200 messages that alternate between the topics t1 and t0, and asserts that
 * all are confirmed. If only t1 needs receipts, the unconfirmed seqs are not
 * consecutive. A receipt request must then list each seq separately, which makes
 * the request long. */
static void assert_all_are_confirmed(struct bench *b, const char *topics)
{
    b->r.options.receipt_topics = topics;
    put_rows(b, "'t' || (i % 2)", 0, 1200);
    serve_s(bench_up(b), 90);
    assert_int_equal(count_of("wire"), 1200);
    assert_string_equal(
        sql_text(b->w.t.app,
            "SELECT confirmed, (SELECT count(*) FROM outbox_owed)"
            " FROM outbox_receipt WHERE lane = 0"),
        "1200|0");
}

CASE(test_a_receipt_request_fits_the_packet_limit)
{
    ((struct bench *)*state)->r.out->link.max_packet = 1024;
    assert_all_are_confirmed(*state, "t1");
}

CASE(test_a_receipt_fits_the_packet_limit)
{
    ((struct bench *)*state)->r.out->link.max_packet = 512;
    assert_all_are_confirmed(*state, "#");
}

CASE(test_receipt_requests_shrink_to_fit_an_unannounced_size_limit)
{
    consumer.max_payload = 700;
    assert_all_are_confirmed(*state, "t1");
}

/* The expired row stays first in the relay's list until the answers pause. The timers
 * are those of `setup`. */
CASE_OF(set_up, tear_down, struct bench *b,
    test_requests_are_rare_again_after_one_had_to_leave_out_rows)
{
    b->r.options.receipt_s = 60;
    b->r.options.ack_delay_ms = 10000;
    b->r.out->link.max_packet = 1024;
    consumer.loses = "brief";
    bench_up(b);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms) VALUES ('brief', '', 900)");
    serve_s(&b->r, 5);
    put_rows(b, "'burst'", 0, 300);
    serve_s(&b->r, 5);
    consumer.answers = 0;
    for (int i = 0; i < 40; i++) {
        put_rows(b, "'reading'", 0, 1);
        serve_s(&b->r, 3);
    }
    assert_in_range(consumer.answers, 2, 5);
    assert_int_equal(sql_get(b->w.t.app, "SELECT sum(n) FROM outbox_lost"), 1);
}

CASE_OF(set_up, tear_down, struct bench *b,
    test_lost_alarm_is_resent_during_a_backlog_even_with_small_packets)
{
    b->r.out->link.max_packet = 400;
    consumer.loses = "alarm";
    put_rows(b, "'bulk'", 0, 3000);
    put_rows(b, "'alarm'", 3, 1);
    serve_s(bench_up(b), 1);
    consumer.loses = NULL;
    serve_s(&b->r, 20);
    assert_in_range(count_of("got WHERE topic = 'bulk'"), 501, 2999);
    assert_int_equal(count_of("got WHERE topic = 'alarm'"), 1);
}

int main(void)
{
    return run_cases();
}
