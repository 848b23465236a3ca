/* SPDX-License-Identifier: MIT */
/* Tests how often the engine tries to connect during an outage, and how one of its
 * two connections follows the other. */
#include "live_values.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

enum { NOT_AUTHORIZED = 0x87, TAKEN_OVER = 0x8e, TICK_MS = 100 };

/* What a mock broker does with an attempt to connect. */
enum door { OPEN, CLOSED, REFUSES, HANGS_UP, SILENT };

static void answer(struct fake_transport *t, enum door door)
{
    if (t == NULL || !t->is_connecting || t->is_up)
        return;
    if (door == OPEN || door == HANGS_UP)
        fake_come_up(t);
    if (door == CLOSED || door == HANGS_UP)
        fake_lose(t, POSTBAG_ELINK, 0);
    if (door == REFUSES)
        fake_lose(t, POSTBAG_EREFUSED, NOT_AUTHORIZED);
}

static void run(struct engine_fixture *d, enum door out, enum door in, int ms)
{
    for (; ms > 0; ms -= TICK_MS) {
        answer(d->out, out);
        answer(d->in, in);
        step_ms(d, TICK_MS);
    }
}

static void reset(struct engine_fixture *d, struct fake_transport *t)
{
    if (t != NULL && t->is_up)
        fake_lose(t, POSTBAG_ELINK, 0);
    step_ms(d, 1);
}

/* Connects for a minute.  Each backoff is the middle of its range. */
static void start(struct engine_fixture *d)
{
    d->sim.random_byte = 0x80;
    d->out->auto_up = 0;
    if (d->in != NULL)
        d->in->auto_up = 0;
    if (d->in != NULL || d->c.single_connection)
        open_with_commands(d);
    else
        open_engine(d);
    run(d, OPEN, OPEN, 500);
    step_ms(d, 60000);
}

static unsigned attempts(const struct engine_fixture *d)
{
    return d->out->connects + (d->in != NULL ? d->in->connects : 0);
}

/* ---- the backoff during an outage ---- */

enum feature {
    TWO_CONNECTIONS = 1,
    SINGLE_CONNECTION = 2,
    OLD_VALUE = 4,
    RECENT_VALUE = 8,
    IN_FLIGHT = 16,
    RECEIPTS_AND_HEALTH = 32,
    ALL_FEATURES = 63
};

/* Returns the attempts to connect in the first two minutes of an outage. */
static unsigned count_attempts(unsigned mix, enum door door)
{
    void *state;

    (void)set_up(&state);
    struct engine_fixture *d = state;

    if (mix & TWO_CONNECTIONS)
        add_inbound(d);
    d->c.single_connection = (mix & SINGLE_CONNECTION) != 0;
    if (mix & RECEIPTS_AND_HEALTH) {
        d->c.receipt_topic = "gw/gw1/receipts";
        d->c.health_topic = "gw/gw1/health";
    }
    start(d);
    if (mix & OLD_VALUE)
        assert_ok(publish(d));
    step_ms(d, 20000);
    d->out->auto_settle = 0;
    if (mix & IN_FLIGHT)
        put_rows(d, "sale", 3, 0);
    if (mix & RECENT_VALUE)
        assert_ok(publish(d));
    step_ms(d, 10);
    unsigned count = attempts(d);

    reset(d, d->out);
    reset(d, d->in);
    run(d, door, door, 120000);
    count = attempts(d) - count;
    (void)tear_down(&state);
    return count;
}

CASE(test_no_mix_of_features_adds_attempts_while_the_broker_is_down)
{
    unsigned plain = count_attempts(0, CLOSED);

    (void)d;
    assert_in_range(plain, 6, 8);
    for (unsigned mix = 1; mix <= ALL_FEATURES; mix++)
        if (!(mix & TWO_CONNECTIONS) || !(mix & SINGLE_CONNECTION))
            assert_in_range(count_attempts(mix, CLOSED), 1,
                (mix & TWO_CONNECTIONS ? 2 : 1) * plain);
}

CASE(test_backoff_grows_after_a_value_if_each_connection_ends_at_once)
{
    (void)d;
    assert_int_equal(
        count_attempts(OLD_VALUE, HANGS_UP), count_attempts(0, HANGS_UP));
}

/* ---- two connections ---- */

static void start_two(struct engine_fixture *d)
{
    add_inbound(d);
    start(d);
}

/* Lets both backoffs grow, and returns when only `first` is making an attempt. */
static void outage(struct engine_fixture *d, struct fake_transport *first)
{
    struct fake_transport *second = first == d->out ? d->in : d->out;

    reset(d, second);
    run(d, CLOSED, CLOSED, 20000);
    reset(d, first);
    run(d, CLOSED, CLOSED, 150000);
    while (!first->is_connecting || second->is_connecting)
        run(d, CLOSED, CLOSED, TICK_MS);
}

static void check_follows(struct engine_fixture *d,
    struct fake_transport *first, struct fake_transport *second)
{
    outage(d, first);
    fake_come_up(first);
    step_ms(d, 1);
    assert_true(second->is_connecting);
    run(d, OPEN, OPEN, TICK_MS);
}

CASE(test_each_connection_follows_the_other_after_each_outage)
{
    start_two(d);
    for (int i = 0; i < 2; i++) {
        check_follows(d, d->out, d->in);
        check_follows(d, d->in, d->out);
    }
}

CASE(test_connection_follows_again_after_a_brief_return)
{
    start_two(d);
    check_follows(d, d->out, d->in);
    run(d, OPEN, OPEN, 6000);
    assert_ok(publish(d)); /* so only the outbound backoff starts again */
    step_ms(d, 1);
    reset(d, d->out);
    reset(d, d->in);
    run(d, OPEN, OPEN, 1500);
    assert_true(d->in->is_up);
}

CASE(test_connection_follows_to_the_server_that_works)
{
    start_two(d);
    for (uint32_t i = 0; i < 2; i++) {
        d->out->servers = d->in->servers = 5 + 2 * i;
        check_follows(d, d->out, d->in);
        assert_int_equal(d->in->link.server, d->out->link.server);
    }
}

CASE(test_connection_follows_once_its_unanswered_attempt_has_timed_out)
{
    start_two(d);
    outage(d, d->out);
    while (!d->in->is_connecting) {
        postbag_link_hint(d->p, 1);
        step_ms(d, 1);
    }
    unsigned before = d->in->connects;

    run(d, OPEN, SILENT, 11000);
    assert_int_equal(d->in->connects, before + 1);
}

CASE(test_connection_follows_although_the_network_was_reported_gone)
{
    start_two(d);
    outage(d, d->out);
    postbag_link_hint(d->p, 0);
    step_ms(d, 1);
    run(d, OPEN, OPEN, 2 * TICK_MS);
    assert_true(d->in->is_up);
}

CASE(test_first_attempt_keeps_its_jitter_although_the_other_has_connected)
{
    add_inbound(d);
    d->c.start_jitter_ms = 600000;
    d->sim.random_byte = -1;
    open_with_commands(d);
    while (attempts(d) == 0)
        step_ms(d, TICK_MS);
    step_ms(d, TICK_MS);
    assert_int_equal(d->out->is_up + d->in->is_up, 1);
    assert_int_equal(attempts(d), 1);
}

/* Returns the inbound attempts of ten minutes in which the outbound connection is
 * reset and returns every `period_s`. */
static unsigned count_refusals(enum door door, int period_s)
{
    void *state;

    (void)set_up(&state);
    struct engine_fixture *d = state;

    d->c.stable_ms = 1000;
    start_two(d);
    reset(d, d->in);
    for (int s = 0; s < 600; s += period_s) {
        run(d, OPEN, door, 1000 * period_s);
        reset(d, d->out);
    }
    unsigned count = d->in->connects;

    (void)tear_down(&state);
    return count;
}

CASE(test_refused_connection_backs_off_while_the_other_comes_and_goes)
{
    (void)d;
    for (enum door door = CLOSED; door <= HANGS_UP; door++)
        assert_in_range(
            count_refusals(door, 5), 1, count_refusals(door, 600) + 1);
}

/* The other's login may have ended it, and a new attempt would then end the other. */
CASE(test_connection_that_ends_during_the_others_attempt_does_not_follow)
{
    start_two(d);
    reset(d, d->in);
    while (!d->in->is_connecting)
        step_ms(d, TICK_MS);
    step_ms(d, 1);
    reset(d, d->out);
    fake_come_up(d->in);
    step_ms(d, TICK_MS);
    assert_false(d->out->is_connecting);
}

/* This broker allows one connection for each login, and ends the older one. */
static void check_rivals(struct engine_fixture *d, int reason)
{
    int outbound_ticks = 0;

    start_two(d);
    d->sim.random_byte = -1;
    reset(d, d->in);
    for (int tick = 0; tick < 36000; tick++) {
        struct fake_transport *t = tick % 2 ? d->in : d->out;
        struct fake_transport *other = tick % 2 ? d->out : d->in;

        if (t->is_connecting && !t->is_up && other->is_up)
            fake_lose(other, reason ? POSTBAG_EREFUSED : POSTBAG_ELINK, reason);
        answer(t, OPEN);
        step_ms(d, TICK_MS);
        outbound_ticks += d->out->is_up;
    }
    assert_in_range(attempts(d), 1, reason ? 80 : 160);
    assert_in_range(outbound_ticks, 3600, 36000);
}

CASE(test_connections_that_end_each_other_still_back_off)
{
    check_rivals(d, 0);
}

CASE(test_connections_that_take_each_others_session_still_back_off)
{
    check_rivals(d, TAKEN_OVER);
}

int main(void)
{
    return run_cases();
}
