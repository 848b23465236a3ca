/* SPDX-License-Identifier: MIT */
/* Tests what happens to unconfirmed messages under the rules that drop messages:
 * coalescing, expiry and drop_oldest. */
#include "mock_consumer.h"
#include "outbox/limit_store.h"
#include "recovery/released_limits.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static void put_value(struct bench *b, const char *topic, const char *value)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, coalesce)"
        " VALUES ('%s', '%s', 'state')",
        topic, value);
}

static const char *losses(struct bench *b)
{
    return sql_text(b->w.t.app,
        "SELECT reason, sum(n), sum(bytes) FROM outbox_lost GROUP BY 1");
}

/*
 * Puts and delivers 600 rows on another topic. That is enough to make the relay
 * purge the earlier rows from the log.
 */
static void put_other_rows(struct relay *r)
{
    relay_put(r, "other", 600);
    serve_s(r, 30);
}

/*
 * Sends the value "open", which is lost before it reaches the consumer.  Then lets
 * the relay purge the value's row from the log.
 */
static struct relay *lose_open(struct bench *b)
{
    struct relay *r = &b->r;

    r->options.receipt_topics = "valve";
    consumer.loses = "valve";
    consumer.is_unresponsive = 1;
    put_value(b, "valve", "open");
    put_other_rows(bench_up(b));
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox WHERE seq = 1"), 0);
    consumer.loses = NULL;
    return r;
}

CASE(test_unconfirmed_value_is_not_resent_after_a_newer_value_replaces_it)
{
    struct relay *r = lose_open(*state);

    put_value(*state, "valve", "closed");
    consumer.is_unresponsive = 0;
    serve_s(r, 60);
    assert_string_equal(payloads_on("valve"), "closed");
    assert_string_equal(losses(*state), "coalesced|1|9");
}

CASE(test_replaced_value_is_not_resent_even_after_the_newer_value_is_purged)
{
    struct relay *r = lose_open(*state);

    put_value(*state, "elsewhere", "closed");
    put_other_rows(r);
    next_relay(*state)->options.receipt_topics = "valve";
    consumer.is_unresponsive = 0;
    serve_s(bench_up(*state), 60);
    assert_string_equal(payloads_on("valve"), "");
    assert_string_equal(losses(*state), "coalesced|1|9");
}

CASE_OF(set_up, tear_down, struct bench *b,
    test_unconfirmed_value_is_resent_if_no_newer_value_replaces_it)
{
    struct relay *r = lose_open(b);

    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, coalesce, key)"
                        " VALUES ('elsewhere', 'closed', 'state', 'k')");
    put_other_rows(r);
    consumer.is_unresponsive = 0;
    serve_s(r, 60);
    assert_string_equal(payloads_on("valve"), "open");
    assert_string_equal(losses(b), "");
}

CASE(test_turning_receipts_off_does_not_resend_a_replaced_value)
{
    struct relay *r = lose_open(*state);

    put_value(*state, "elsewhere", "closed");
    put_other_rows(r);
    next_relay(*state)->options.receipt_topic = POSTBAG_NO_RECEIPTS;
    serve_s(bench_up(*state), 10);
    assert_string_equal(payloads_on("valve"), "");
    assert_string_equal(losses(*state), "coalesced|1|9");
}

CASE(test_newer_value_replaces_a_value_requeued_by_turning_receipts_off)
{
    struct relay *r;

    lose_open(*state);
    r = next_relay(*state);
    r->options.receipt_topic = POSTBAG_NO_RECEIPTS;
    r->out->refuse_topic = "valve";
    r->out->refuse_reason = 0x87;
    consumer.loses = "valve";
    serve_s(bench_up(*state), 2);
    put_value(*state, "elsewhere", "closed");
    serve_s(r, 1);
    r->out->refuse_topic = consumer.loses = NULL;
    serve_s(r, 60);
    assert_string_equal(payloads_on("valve"), "");
    assert_string_equal(losses(*state), "coalesced|1|9");
}

CASE_OF(set_up, tear_down, struct bench *b,
    test_unconfirmed_rows_that_expire_are_recorded_as_dropped_only_once)
{
    struct relay *r = bench_up(b);

    consumer.loses = "*";
    consumer.is_unresponsive = 1;
    relay_put(r, "lasting", 1);
    for (int i = 0; i < 10; i++)
        sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, ttl_ms)"
                            " VALUES ('t', 'x', 20000)");
    serve_s(r, 40);
    consumer.is_unresponsive = 0;
    serve_s(r, 10);
    assert_string_equal(losses(b), "ttl|10|20");
    assert_int_equal(r->e.shared.meter.receipts_expired.count, 10);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_status"
                                         " WHERE state = 'dropped'"),
        10);
    consumer.loses = NULL;
    next_relay(b);
    serve_s(bench_up(b), 30);
    assert_int_equal(count_of("got"), 1);
    assert_string_equal(losses(b), "ttl|10|20");
}

/* The drop_oldest trigger of an earlier release records a whole range of seqs as
 * dropped, although it keeps some rows of that range.  The relay must still wait
 * for the receipts of the kept rows. */
CASE_OF(set_up, tear_down, struct bench *b,
    test_rows_that_survive_drop_oldest_still_need_a_receipt)
{
    const struct limits limits = {.max_rows = 80, .drop_oldest = 1};
    struct relay *r = &b->r;

    r->options.max_rows = 80;
    r->options.overflow = "drop_oldest";
    relay_open(r);
    assert_ok(postbag__limits_write(&r->e.db, &limits, released_drop_trigger));
    for (int i = 1; i <= 65; i++) {
        if (i <= 35)
            relay_put(r, "t", 1);
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, key, coalesce)"
            " VALUES ('s', 'x', 'k%d', 'v')",
            i);
    }
    consumer.loses = "*";
    relay_run_ms(r, 2000);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state, count(*) FROM outbox_status"
                             " GROUP BY 1"),
        "published|70");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT n, exact FROM outbox_lost"), "30|0");
    consumer.loses = NULL;
    next_relay(b);
    serve_s(bench_up(b), 60);
    assert_int_equal(count_of("got"), 70);
}

static void assert_a_pause_bounds_the_log(struct bench *b, struct relay *r)
{
    sql_run(b->w.t.app, "UPDATE outbox_dest SET paused = 1");
    for (int i = 0; i < 4; i++) {
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, ttl_ms) WITH RECURSIVE n(i) AS"
            " (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 800)"
            " SELECT 'x', '', 1 FROM n");
        serve_s(r, 30);
    }
    assert_in_range(sql_get(b->w.t.app, "SELECT count(*) FROM outbox"), 1, 600);
}

CASE(test_expired_rows_are_purged_while_the_destination_is_paused)
{
    struct relay *r = bench_up(*state);

    relay_put(r, "t", 1);
    relay_run_ms(r, 10);
    assert_a_pause_bounds_the_log(*state, r);
}

CASE(test_expired_rows_are_purged_after_receipt_window_is_lowered)
{
    struct relay *r = bench_up(*state);

    consumer.is_unresponsive = 1;
    relay_put(r, "t", 50);
    relay_run_ms(r, 10);
    next_relay(*state)->options.receipt_window = 8;
    assert_a_pause_bounds_the_log(*state, bench_up(*state));
}

int main(void)
{
    return run_cases();
}
