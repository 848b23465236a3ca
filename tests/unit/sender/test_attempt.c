/* SPDX-License-Identifier: MIT */
/*
 * Tests the rate limits in messages and bytes per second, for bulk or for all
 * lanes, and which messages are exempt from them.
 */
#include "sender/sender.h"

#include <sqlite3.h>

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { DENIED = 0x87 };

static void put_lane(
    struct relay *r, const char *topic, int lane, int count, int size)
{
    sql_run(r->world->t.app,
        "INSERT INTO outbox(topic, payload, priority)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT '%s', zeroblob(%d), %d FROM n",
        count, topic, size, lane);
}

/* Starts a relay with these rate limits.  Each send is acknowledged at once. */
static struct relay *paced(struct bench *b, uint32_t rate, uint32_t bytes_rate)
{
    b->r.options.bulk_rate = rate;
    b->r.options.bulk_bytes_rate = bytes_rate;
    b->r.out->auto_settle = 1;
    return bench_up(b);
}

CASE(test_bulk_is_sent_at_the_configured_rate)
{
    struct relay *r = paced(b, 40, 0);
    size_t before;
    unsigned steps;

    put_lane(r, "bulk", 0, 1000, 10);
    relay_run_ms(r, 2000);
    before = r->out->count;
    steps = r->steps;
    relay_run_ms(r, 10000);
    assert_int_equal(r->out->count - before, 400);
    /* The relay sleeps until the next message may be sent. */
    assert_in_range(r->steps - steps, 400, 1300);
}

CASE(test_bulk_rate_limit_allows_only_a_small_burst_after_an_idle_time)
{
    struct relay *r = paced(b, 40, 0);

    relay_run_ms(r, 60000);
    put_lane(r, "bulk", 0, 1000, 10);
    relay_run_ms(r, 0);
    assert_int_equal(r->out->count, 5);
    relay_run_ms(r, 999);
    assert_int_equal(r->out->count, 44);
}

CASE(test_rate_limit_lets_a_large_message_pass_but_delays_the_next_one)
{
    struct relay *r = paced(b, 0, 1000);
    int64_t sent_us;

    put_lane(r, "large", 0, 1, 10000);
    put_lane(r, "small", 0, 1, 10);
    relay_run_ms(r, 200);
    assert_string_equal(fake_topics(r->out, 0), "large");
    sent_us = b->w.sim.mono_us;
    while (r->out->count == 1)
        relay_idle_ms(r, 10);
    /* At 1000 bytes per second, the 10,000 bytes of the large message and its
     * envelope delay the next message by a little over 10 s. */
    assert_in_range(b->w.sim.mono_us - sent_us, 10000000, 10500000);
}

CASE(test_message_rate_applies_when_a_byte_rate_is_also_set)
{
    struct relay *r = paced(b, 10, 1000000);

    put_lane(r, "bulk", 0, 100, 10);
    relay_run_ms(r, 5000);
    assert_in_range(r->out->count, 49, 52);
}

CASE(test_urgent_messages_are_exempt_from_the_bulk_rate)
{
    struct relay *r = paced(b, 1, 0);

    put_lane(r, "bulk", 0, 100, 10);
    relay_run_ms(r, 10);
    put_lane(r, "urgent", 1, 500, 10);
    relay_run_ms(r, 100);
    assert_int_equal(fake_count(r->out, "urgent"), 500);
    assert_in_range(fake_count(r->out, "bulk"), 0, 1);
    /* Urgent messages do not use up the bulk rate either. */
    relay_run_ms(r, 10000);
    assert_in_range(fake_count(r->out, "bulk"), 9, 11);
}

CASE(test_urgent_messages_go_first_when_all_lanes_share_the_rate)
{
    struct relay *r;

    b->r.options.pace_all = 1;
    r = paced(b, 8, 0);
    put_lane(r, "bulk", 0, 100, 10);
    relay_run_ms(r, 2000);
    put_lane(r, "urgent", 1, 14, 10);
    relay_run_ms(r, 2000);
    assert_int_equal(fake_count(r->out, "urgent"), 14);
    assert_in_range(r->out->count, 31, 33);
}

/* A large urgent message waits until the rate limit has enough tokens for it.
 * Meanwhile, small bulk messages must not take tokens. If they took each new
 * token, the urgent message would never get enough. */
CASE(test_rate_limit_does_not_let_small_bulk_starve_a_large_urgent_message)
{
    struct relay *r;

    b->r.options.pace_all = 1;
    r = paced(b, 0, 8000);
    put_lane(r, "bulk", 0, 1000, 10);
    relay_run_ms(r, 1000);
    put_lane(r, "urgent", 1, 1, 5000);
    relay_run_ms(r, 200);
    assert_int_equal(fake_count(r->out, "urgent"), 1);
}

CASE(test_retries_of_held_bulk_obey_the_rate_limit)
{
    struct relay *r;

    b->r.options.retry_base_ms = 10;
    b->r.options.retry_cap_ms = 10;
    b->r.options.max_attempts = 1000000;
    b->r.out->reason = DENIED;
    r = paced(b, 40, 0);
    put_lane(r, "bulk", 0, 100, 10);
    relay_run_ms(r, 5000);
    assert_in_range(r->out->count, 190, 201);
    /* Once the broker accepts messages again, all of them are delivered. */
    r->out->reason = 0;
    relay_run_ms(r, 5000);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sum(delivered) FROM outbox_cursor"), 100);
}

CASE(test_send_that_the_transport_rejects_uses_no_rate_tokens)
{
    struct relay *r = paced(b, 1, 0);

    relay_run_ms(r, 5000);
    r->out->send_err = POSTBAG_EAGAIN;
    put_lane(r, "bulk", 0, 1, 10);
    relay_run_ms(r, 100);
    r->out->send_err = 0;
    relay_run_ms(r, 20);
    assert_int_equal(r->out->count, 1);
}

/* While the link is down, the relay does not wake up each time the rate limit would
 * allow another message. */
CASE(test_rate_limit_causes_no_wakeups_while_offline)
{
    struct relay *r = paced(b, 40, 0);
    unsigned steps;

    put_lane(r, "bulk", 0, 1000, 10);
    relay_run_ms(r, 1000);
    r->out->auto_up = 0;
    r->out->connect_err = POSTBAG_ELINK;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 100);
    steps = r->steps;
    relay_run_ms(r, 60000);
    assert_in_range(r->steps - steps, 1, 100);
}

int main(void)
{
    return run_cases();
}
