/* SPDX-License-Identifier: MIT */
/*
 * Tests the option batch_wait_ms: which messages wait, and what ends the wait.
 */
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_WITH(bench_set_up, bench_tear_down, name)

enum { MINUTE_MS = 60 * 1000, WAIT_MS = 30 * MINUTE_MS };

static void put(struct bench *b, const char *column, const char *value)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, boot, mono_ms, %s) VALUES"
        " ('t', 'x', CAST(printf('%%.8c', char(%d)) AS BLOB), %lld, %s)",
        column, b->w.sim.boot, (long long)(b->w.sim.mono_us / 1000), value);
    relay_run_ms(&b->r, 10);
}

static unsigned sent(const struct bench *b)
{
    return b->r.e.shared.meter.sent;
}

/* Starts a relay and puts one bulk message, which waits for a fuller batch. */
static struct bench *start(struct bench *b)
{
    b->r.options.batch_max = 16;
    b->r.options.batch_wait_ms = WAIT_MS;
    b->r.out->auto_settle = 1;
    (void)bench_up(b);
    put(b, "key", "'k'");
    assert_int_equal(sent(b), 0);
    return b;
}

static void assert_leaves_in(struct bench *b, int ms, unsigned count)
{
    unsigned before = sent(b);

    relay_idle_ms(&b->r, ms - 100);
    assert_int_equal(sent(b), before);
    relay_idle_ms(&b->r, 100);
    assert_int_equal(sent(b), before + count);
}

static void assert_leaves_with(struct bench *b, unsigned count)
{
    for (unsigned i = 1; i < count; i++) {
        assert_int_equal(sent(b), 0);
        put(b, "key", "NULL");
    }
    assert_int_equal(sent(b), count);
}

CASE(test_batch_wait_starts_at_the_oldest_message_and_ignores_clock_jumps)
{
    struct bench *b = start(*state);

    relay_idle_ms(&b->r, MINUTE_MS);
    b->w.sim.wall_ms += 10 * WAIT_MS;
    put(b, "key", "'k'");
    b->w.sim.wall_ms = 1000;
    assert_leaves_in(b, WAIT_MS - MINUTE_MS, 2);
    assert_int_equal(b->r.out->count, 1);
    put(b, "key", "'k'");
    assert_leaves_in(b, WAIT_MS, 1);
}

CASE(test_waiting_for_a_batch_causes_no_extra_wakeups_and_no_writes)
{
    struct bench *b = start(*state);
    uint32_t commits = b->r.e.db.commits;

    b->r.steps = 0;
    relay_idle_ms(&b->r, 20 * MINUTE_MS);
    assert_int_equal(b->r.e.db.commits, commits);
    /* The relay wakes up only for its regular poll (poll_ms) and for the lease. */
    assert_in_range(b->r.steps, 1, 20 * 30);
}

CASE(test_a_full_batch_is_sent_at_once)
{
    assert_leaves_with(start(*state), 16);
}

static void fail_on_pressure(
    void *ctx, int level, const struct postbag_pressure *p)
{
    (void)ctx;
    (void)p;
    assert_int_equal(level, 0);
}

CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_waiting_batch_is_sent_before_the_outbox_is_half_full)
{
    b->r.options.max_rows = 16;
    b->r.options.on_pressure = fail_on_pressure;
    assert_leaves_with(start(b), 6);
}

CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_waiting_batch_is_sent_when_disk_space_runs_low)
{
    b->r.options.min_free_bytes = 100000000;
    start(b)->w.sim.room.free_bytes = 150000000;
    assert_leaves_with(b, 2);
}

CASE(test_urgent_messages_do_not_wait_for_a_fuller_batch)
{
    struct bench *b = start(*state);

    put(b, "key, priority", "'k', 1");
    assert_int_equal(sent(b), 1);
    assert_leaves_in(b, WAIT_MS, 1);
}

CASE(test_waiting_batch_is_sent_earlier_if_a_message_has_a_ttl)
{
    put(start(*state), "ttl_ms", "720000");
    assert_leaves_in(*state, 6 * MINUTE_MS, 2);
    put(*state, "ttl_ms", "60000");
    assert_int_equal(sent(*state), 3);
}

CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_waiting_batch_is_sent_before_detach_after_s_has_passed)
{
    b->r.options.detach_after_s = 600;
    assert_leaves_in(start(b), 5 * MINUTE_MS, 1);
}

CASE(test_waiting_batch_is_sent_when_a_reply_or_request_is_put)
{
    put(start(*state), "headers", "'{\"causationid\":\"c\"}'");
    assert_int_equal(sent(*state), 2);
    put(*state, "headers", "'{\"response_topic\":\"r\"}'");
    assert_int_equal(sent(*state), 3);
}

CASE(test_waiting_batch_is_sent_when_a_retained_or_forwarded_message_is_put)
{
    put(start(*state), "retain", "1");
    assert_int_equal(sent(*state), 2);
    put(*state, "headers", "'{\"postbag.forwarded\":\"\"}'");
    assert_int_equal(sent(*state), 3);
}

CASE(test_coalescing_a_message_does_not_extend_the_batch_wait)
{
    struct bench *b = start(*state);

    assert_leaves_in(b, WAIT_MS, 1);
    for (int i = 0; i < 3; i++) {
        put(b, "coalesce", "'c'");
        assert_leaves_in(b, WAIT_MS / 3, i == 2);
    }
}

CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_waiting_batch_is_sent_before_the_bulk_hours_are_over)
{
    b->r.options.bulk_hours = "00:00-01:00";
    b->w.sim.wall_ms -= b->w.sim.wall_ms % (24 * 60 * MINUTE_MS);
    assert_leaves_in(start(b), WAIT_MS, 1);
    put(b, "key", "'k'");
    assert_int_equal(sent(b), 2);
}

CASE(test_waiting_batch_is_sent_after_a_reconnect)
{
    struct bench *b = start(*state);

    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    relay_run_ms(&b->r, 5000);
    assert_int_equal(sent(b), 1);
}

CASE(test_a_drain_call_ends_the_wait_for_a_fuller_batch)
{
    struct bench *b = start(*state);

    b->r.e.is_awaited = 1;
    relay_step(&b->r);
    assert_int_equal(sent(b), 1);
}

CASE(test_draining_a_standby_makes_the_active_relay_send_its_waiting_batch)
{
    static struct relay standby;
    struct bench *b = start(*state);
    int64_t version;

    relay_init(&standby, &b->w);
    relay_open(&standby);
    standby.e.is_awaited = 1;
    relay_step(&standby);
    version = sql_get(b->w.t.app, "PRAGMA data_version");
    relay_step(&standby);
    assert_int_equal(sql_get(b->w.t.app, "PRAGMA data_version"), version);
    relay_close(&standby);
    relay_step(&b->r);
    assert_int_equal(sent(b), 1);
    put(b, "key", "'k'");
    assert_leaves_in(b, WAIT_MS, 1);
}

CASE(test_a_standby_does_not_take_over_while_a_batch_waits)
{
    static struct relay standby;
    struct bench *b = start(*state);

    relay_init(&standby, &b->w);
    relay_open(&standby);
    for (int i = 0; i < 60; i++) {
        relay_idle_ms(&b->r, 10 * 1000);
        relay_step(&standby);
    }
    assert_int_equal(standby.out->connects, 0);
    relay_close(&standby);
    assert_leaves_in(b, WAIT_MS - 10 * MINUTE_MS, 1);
}

CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_health_report_does_not_count_a_waiting_batch_as_late)
{
    b->r.options.health_topic = "health";
    relay_idle_ms(&start(b)->r, WAIT_MS - 1000);
    assert_int_equal(b->r.e.outbound.health.sent.grades[FINDING_age], 0);
}

int main(void)
{
    return run_cases();
}
