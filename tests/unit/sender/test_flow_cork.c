/* SPDX-License-Identifier: MIT */
/* Tests corking: a corked transport collects small writes and sends them together,
 * as with TCP_CORK. The relay corks the transport only while it expects the next
 * PUBACK very soon. */
#include "sender/sender.h"

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* Sends a backlog for 20 round trips of trip_us each.  Returns the number of round
 * trips after which the transport was corked (collecting its writes). */
static int corked_trips(struct bench *b, int64_t trip_us)
{
    struct relay *r = &b->r;
    int count = 0;

    relay_put(r, "t", 1500);
    for (int i = 0; i < 20; i++) {
        b->w.sim.mono_us += trip_us;
        (void)fake_settle_all(r->out, 0);
        relay_step(r);
        count += r->out->is_corked != 0;
    }
    return count;
}

CASE(test_socket_is_corked_only_if_round_trips_are_short)
{
    (void)bench_up(b);
    assert_int_equal(corked_trips(b, 20000), 0);
    assert_in_range(corked_trips(b, 4000), 16, 20);
}

/* The loop runs twice: first with a running relay, and then with a relay that is
 * stopping and sends no new messages. */
CASE(test_socket_is_uncorked_a_millisecond_after_the_last_puback)
{
    struct relay *r = bench_up(b);

    for (int is_stop = 0; is_stop <= 1; is_stop++) {
        assert_true(corked_trips(b, 4000) > 0);
        r->e.is_draining = is_stop;
        b->w.sim.mono_us += 999;
        relay_tick(r);
        assert_true(r->out->is_corked);
        assert_int_equal(r->next_us, ++b->w.sim.mono_us);
        relay_tick(r);
        assert_false(r->out->is_corked);
    }
}

CASE(test_socket_is_uncorked_if_the_lease_cannot_be_renewed)
{
    struct relay *r = bench_up(b);
    struct relay standby;

    relay_init(&standby, &b->w);
    relay_open(&standby);
    relay_step(&standby);
    assert_true(corked_trips(b, 4000) > 0);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    b->w.sim.mono_us += 20000000;
    relay_tick(r);
    sql_run(b->w.t.app, "ROLLBACK");
    relay_close(&standby);
    assert_int_equal(r->err, POSTBAG_EBUSY);
    assert_false(r->out->is_corked);
}

static void put_urgent(struct bench *b, int count)
{
    sql_run(b->w.t.app,
        "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT %d)"
        " INSERT INTO outbox(topic, payload, priority)"
        " SELECT 'alarm', '', 1 FROM n",
        count);
}

CASE(test_socket_is_uncorked_while_an_alarm_overtakes_bulk)
{
    struct relay *r = bench_up(b);

    assert_true(corked_trips(b, 4000) > 0);
    assert_true(r->out->is_corked);
    put_urgent(b, 1);
    relay_step(r);
    assert_int_equal(fake_count(r->out, "alarm"), 1);
    assert_false(r->out->is_corked);
    (void)fake_settle_all(r->out, 0);
    relay_step(r);
    assert_true(r->out->is_corked);
}

CASE(test_socket_stays_corked_while_an_urgent_backlog_drains)
{
    (void)bench_up(b);
    put_urgent(b, 1500);
    assert_in_range(corked_trips(b, 4000), 15, 20);
}

CASE(test_older_transport_without_a_cork_function_is_never_corked)
{
    static struct postbag_transport_ops older;
    struct relay *r = bench_up(b);

    older = *r->out->base.ops;
    older.struct_size = offsetof(struct postbag_transport_ops, cork);
    r->out->base.ops = &older;
    assert_int_equal(corked_trips(b, 4000), 0);
}

int main(void)
{
    return run_cases();
}
