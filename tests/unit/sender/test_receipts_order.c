/* SPDX-License-Identifier: MIT */
/* With receipts, the back end gets the messages of a key in their order, also after a
 * loss.  The attribute sequenceafter tells it which message must come first. */
#include "admin/resend_store.h"
#include "mock_consumer.h"
#include "poison.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

/* Puts a message with the key "k".  `columns` and `values` each begin with a comma. */
static void put_with(struct bench *b, const char *topic, const char *payload,
    const char *columns, const char *values)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, key%s) VALUES ('%s', '%s', 'k'%s)",
        columns, topic, payload, values);
}

static void put(struct bench *b, const char *payload)
{
    put_with(b, "t", payload, "", "");
}

/* Puts `count` messages whose payload is their number.  They take turns among `keys`
 * keys. */
static void put_many(struct bench *b, int count, int keys)
{
    sql_run(b->w.t.app,
        "WITH n(i) AS (SELECT ifnull(max(seq), 0) + 1 FROM outbox UNION ALL"
        " SELECT i + 1 FROM n LIMIT %d) INSERT INTO outbox(topic, payload, key)"
        " SELECT 't', i || '', 'k' || (i %% %d) FROM n",
        count, keys);
}

/* Sends a message that the broker loses. */
static void lose(struct bench *b, const char *payload)
{
    consumer.loses_payload = payload;
    put(b, payload);
    relay_run_ms(&b->r, 10);
    consumer.loses_payload = NULL;
}

/* Returns the payloads in the order in which the back end has first stored them. */
static const char *stored(void)
{
    return sql_text(consumer.db,
        "SELECT group_concat(payload, ' ') FROM"
        " (SELECT payload FROM wire WHERE NOT is_lost GROUP BY 1"
        " ORDER BY min(rowid))");
}

/* Returns the attribute sequenceafter of each send, or "-" where it is missing. */
static const char *named(void)
{
    return sql_text(consumer.db,
        "SELECT group_concat(iif(after = '', '-', after), ' ') FROM wire");
}

static void assert_all_in_order(int count, int keys)
{
    assert_int_equal(
        sql_get(consumer.db, "SELECT count(DISTINCT payload) FROM got"), count);
    assert_int_equal(
        sql_get(consumer.db,
            "SELECT count(*) FROM (SELECT n - lag(n) OVER (PARTITION BY n %% %d"
            " ORDER BY at) AS step FROM (SELECT payload + 0 AS n, min(rowid)"
            " AS at FROM wire WHERE NOT is_lost GROUP BY 1)) WHERE step <> %d",
            keys, keys),
        0);
}

static const char *dead_payloads(struct bench *b)
{
    return sql_text(
        b->w.t.app, "SELECT payload FROM outbox_held WHERE state = 'dead'");
}

/* ---- what a message names ---- */

CASE(test_message_names_the_unconfirmed_one_of_its_key_and_priority)
{
    bench_up(b);
    put(b, "a");
    put_many(b, 1, 1);
    put(b, "b");
    relay_put(&b->r, "keyless", 1);
    relay_run_ms(&b->r, 10);
    put_with(b, "t", "c", ", priority", ", 2");
    put_with(b, "t", "d", ", priority", ", 2");
    serve_s(&b->r, 10);
    put(b, "e");
    serve_s(&b->r, 10);
    assert_string_equal(
        sql_text(consumer.db,
            "SELECT group_concat(payload || '=' || after, ' ') FROM"
            " (SELECT * FROM wire WHERE topic = 't' ORDER BY sequence)"),
        "a=0 2=0 b=1 c=0/2 d=5/2 e=0");
    assert_int_equal(count_of("wire WHERE after = ''"), 1);
}

CASE(test_ttl_or_no_receipt_takes_no_part)
{
    b->r.options.receipt_topics = "t";
    bench_up(b);
    put(b, "a");
    put_with(b, "t", "brief", ", ttl_ms", ", 86400000");
    put_with(b, "other", "plain", "", "");
    put(b, "b");
    serve_s(&b->r, 10);
    assert_string_equal(named(), "0 - - 1");
}

CASE(test_empty_key_takes_no_part)
{
    bench_up(b);
    relay_put_key(&b->r, "t", "");
    relay_put_key(&b->r, "t", "");
    serve_s(&b->r, 2);
    assert_string_equal(named(), "- -");
}

CASE(test_gateway_without_receipts_names_nothing)
{
    b->r.options.receipt_topic = NULL;
    bench_up(b);
    put(b, "a");
    put(b, "b");
    serve_s(&b->r, 2);
    assert_string_equal(named(), "- -");
}

CASE(test_replaced_message_does_not_delay_its_replacement)
{
    bench_up(b);
    consumer.loses_payload = "open";
    put_with(b, "t", "open", ", coalesce", ", 'valve'");
    relay_run_ms(&b->r, 10);
    put_with(b, "t", "closed", ", coalesce", ", 'valve'");
    relay_run_ms(&b->r, 10);
    assert_string_equal(stored(), "closed");
    serve_s(&b->r, 20);
    assert_string_equal(named(), "0 0");
}

CASE(test_messages_that_were_confirmed_once_delay_no_new_one)
{
    b->r.options.keep_rows = 100;
    bench_up(b);
    put(b, "a");
    serve_s(&b->r, 20);
    sql_run(consumer.db, "DELETE FROM wire");
    assert_ok(postbag__resend(&b->r.sender->ctx.dest, 0));
    consumer.is_unresponsive = 1;
    next_relay(b);
    serve_s(bench_up(b), 1);
    put(b, "b");
    relay_run_ms(&b->r, 10);
    assert_string_equal(stored(), "b");
}

CASE(test_message_of_another_source_is_not_named)
{
    b->r.options.source = "/old";
    bench_up(b);
    put(b, "a");
    relay_run_ms(&b->r, 10);
    next_relay(b)->options.source = "/new";
    bench_up(b);
    put(b, "b");
    serve_s(&b->r, 20);
    assert_string_equal(named(), "0 0");
}

CASE(test_header_cannot_name_a_predecessor)
{
    bench_up(b);
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, headers)"
                        " VALUES ('t', 'a', '{\"sequenceafter\":\"7\"}')");
    put_with(b, "t", "b", ", headers", ", '{\"sequenceafter\":\"7\"}'");
    serve_s(&b->r, 20);
    assert_string_equal(named(), "- 0");
}

CASE(test_message_without_room_for_the_attribute_is_still_sent)
{
    bench_up(b);
    put_with(b, "t", "a", ", headers",
        ", (WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 57)"
        " SELECT json_group_object('h' || i, '') FROM n)");
    serve_s(&b->r, 10);
    assert_string_equal(stored(), "a");
    assert_string_equal(named(), "-");
}

/* ---- losses ---- */

CASE(test_lost_message_is_stored_before_the_later_ones_of_its_key)
{
    bench_up(b);
    lose(b, "open");
    put(b, "closed");
    put_many(b, 1, 1);
    put_with(b, "t", "alarm", ", priority", ", 1");
    relay_run_ms(&b->r, 10);
    assert_string_equal(stored(), "alarm 3");
    serve_s(&b->r, 5);
    assert_string_equal(stored(), "alarm 3 open closed");
    assert_int_equal(count_of("wire"), 6);
}

CASE(test_order_holds_through_a_stop_or_a_kill)
{
    bench_up(b);
    lose(b, "a");
    next_relay(b);
    bench_up(b);
    lose(b, "b");
    consumer.is_unresponsive = 1;
    serve_s(&b->r, 10);
    relay_kill(&b->r);
    consumer.is_unresponsive = 0;
    next_relay(b);
    bench_up(b);
    put(b, "c");
    serve_s(&b->r, 20);
    assert_string_equal(stored(), "a b c");
}

CASE(test_each_row_of_a_batch_keeps_its_own_key)
{
    b->r.options.batch_max = 10;
    put_many(b, 9, 3);
    consumer.loses_payload = "[56]";
    relay_run_ms(bench_up(b), 10);
    consumer.loses_payload = NULL;
    put_many(b, 3, 3);
    relay_run_ms(&b->r, 10);
    assert_string_equal(named(), "0 0 0 1 2 3 4 5 6 7 8 9");
    serve_s(&b->r, 10);
    assert_all_in_order(12, 3);
}

CASE(test_pipelined_message_waits_for_a_refused_one)
{
    b->r.options.key_order = "pipelined";
    bench_up(b);
    b->r.out->auto_settle = 0;
    consumer.loses_payload = "a";
    put(b, "a");
    put(b, "b");
    relay_step(&b->r);
    fake_settle(b->r.out, 0, 0x80);
    fake_settle(b->r.out, 1, 0);
    b->r.out->auto_settle = 1;
    b->r.out->refuse_topic = "t";
    b->r.out->refuse_reason = 0x87;
    serve_s(&b->r, 30);
    assert_int_equal(count_of("wire WHERE payload = 'b'"), 1);
    b->r.out->refuse_topic = consumer.loses_payload = NULL;
    serve_s(&b->r, 400);
    assert_string_equal(stored(), "a b");
}

CASE(test_refused_resend_is_not_overtaken)
{
    bench_up(b);
    consumer.loses = b->r.out->refuse_topic = "first";
    put_with(b, "first", "a", "", "");
    put(b, "b");
    relay_run_ms(&b->r, 10);
    b->r.out->refuse_reason = 0x87;
    serve_s(&b->r, 60);
    put(b, "c");
    serve_s(&b->r, 10);
    assert_int_equal(count_of("got"), 0);
    b->r.out->refuse_topic = consumer.loses = NULL;
    serve_s(&b->r, 400);
    assert_string_equal(stored(), "a b c");
}

/* The PUBACKs take one step, so a message of the key is always in flight. */
CASE(test_busy_key_recovers_from_one_loss)
{
    enum { ROWS = 400 };
    struct fake_transport *out = bench_up(b)->out;

    put_many(b, ROWS, 1);
    consumer.loses_payload = "5";
    out->auto_settle = 0;
    for (size_t settled = 0, step = 0; step < 1000; step++) {
        size_t sent = out->count;

        relay_run_ms(&b->r, 100);
        if (consumer.pending_request[0] != '\0')
            consumer_answer(&b->r);
        relay_step(&b->r);
        for (; settled < sent; settled++)
            fake_settle(out, settled, 0);
        if (count_of("wire WHERE payload = '5'") > 0)
            consumer.loses_payload = NULL;
    }
    assert_all_in_order(ROWS, 1);
    assert_in_range(count_of("wire"), ROWS, ROWS + 60);
}

CASE(test_server_that_checks_no_order_gets_only_the_lost_message_again)
{
    bench_up(b);
    consumer.ignores_order = 1;
    lose(b, "a");
    /* Each answer finds a row that its question did not list. */
    for (int i = 0; i < 40; i++) {
        relay_run_ms(&b->r, 250);
        put(b, "later");
        relay_run_ms(&b->r, 10);
        if (consumer.pending_request[0] != '\0')
            consumer_answer(&b->r);
    }
    assert_int_equal(count_of("got WHERE payload = 'a'"), 1);
    assert_int_equal(count_of("wire"), 42);
}

/* ---- a message that never arrives ---- */

CASE(test_waiting_uses_no_attempt_and_few_sends)
{
    b->r.options.max_attempts = 5;
    bench_up(b);
    consumer.loses_payload = "1";
    put_many(b, 4, 1);
    serve_s(&b->r, 120);
    assert_string_equal(dead_payloads(b), "1");
    assert_string_equal(stored(), "2 3 4");
    assert_int_equal(count_of("wire WHERE payload = '1'"), 6);
    assert_int_equal(count_of("wire WHERE payload = '4'"), 3);
}

CASE(test_resend_behind_a_predecessor_leaves_the_only_attempt)
{
    b->r.options.max_attempts = 1;
    bench_up(b);
    lose(b, "a");
    consumer.loses_payload = "b";
    put(b, "b");
    while (count_of("wire WHERE payload = 'b'") < 2)
        serve_s(&b->r, 1);
    consumer.loses_payload = NULL;
    serve_s(&b->r, 20);
    assert_string_equal(stored(), "a b");
}

CASE(test_refusal_before_a_restart_leaves_a_lost_message_its_resend)
{
    b->r.options.max_attempts = 1;
    bench_up(b);
    /* After so many refusals, messages wait instead of becoming dead. */
    b->r.out->reason = 0x80;
    relay_put(&b->r, "other", 101);
    relay_run_ms(&b->r, 100);
    consumer.loses_payload = "a";
    put(b, "a");
    relay_run_ms(&b->r, 5000);
    b->r.out->reason = 0;
    while (
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held WHERE key = 'k'"
                            " AND state <> 'dead'") > 0)
        relay_run_ms(&b->r, 1000);
    next_relay(b);
    b->r.options.max_attempts = 1;
    consumer.loses_payload = NULL;
    serve_s(bench_up(b), 30);
    assert_int_equal(count_of("got WHERE payload = 'a'"), 1);
}

/* A suspect's attempts have their own limit, whatever max_attempts is. */
CASE(test_lost_message_that_was_a_suspect_gets_its_resend)
{
    b->r.options.max_attempts = 1;
    b->r.options.reconnect_cap_ms = b->r.options.retry_cap_ms = 1000;
    bench_up(b)->out->auto_settle = 0;
    consumer.loses_payload = "a";
    put_with(b, "bad", "a", "", "");
    while (strcmp(held_now(b), "bad retry 2") != 0) {
        assert_true(delivered(b) < 1000);
        relay_put(&b->r, "other", 1);
        ack_all_but_bad(&b->r, 10);
        if (is_topic_in_flight(&b->r, "bad"))
            fake_lose(b->r.out, POSTBAG_EREFUSED, 0x97);
    }
    while (held_now(b)[0] != '\0')
        serve_once(&b->r, "-");
    next_relay(b);
    b->r.options.max_attempts = 1;
    consumer.loses_payload = NULL;
    serve_s(bench_up(b), 30);
    assert_string_equal(held_now(b), "");
    assert_string_equal(payloads_on("bad"), "a");
}

CASE(test_waiting_messages_do_not_stop_other_keys)
{
    b->r.options.receipt_window = 100;
    bench_up(b);
    consumer.loses_payload = "1";
    put_many(b, 80, 1);
    serve_s(&b->r, 15);
    put(b, "other");
    relay_run_ms(&b->r, 10);
    assert_string_equal(stored(), "other");
}

CASE(test_key_on_a_dropped_topic_does_not_die_one_by_one)
{
    bench_up(b);
    consumer.loses = "t";
    put_many(b, 30, 1);
    serve_s(&b->r, 180);
    assert_int_equal(
        sql_get(b->w.t.app,
            "SELECT count(*) FROM outbox_held WHERE state = 'dead'"),
        30);
}

CASE(test_message_does_not_hold_up_the_key_of_a_sleeping_gateway_for_ever)
{
    consumer.loses_payload = "[12]";
    put_many(b, 4, 1);
    for (int wake = 0; wake < 15; wake++) {
        if (wake <= 12)
            assert_int_equal(count_of("got"), 0);
        if (wake > 0)
            next_relay(b);
        serve_s(bench_up(b), 4);
    }
    assert_string_equal(dead_payloads(b), "1");
    assert_string_equal(stored(), "3 4");
}

int main(void)
{
    return run_cases();
}
