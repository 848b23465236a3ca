/* SPDX-License-Identifier: MIT */
/*
 * A poison message makes the broker disconnect. These tests measure how long such
 * messages delay the others. They use the default options and the longest possible
 * backoffs.
 */
#include "sender/sender.h"

#include "poison.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static struct relay *slowest(struct bench *b)
{
    b->w.sim.random_byte = 0xff;
    return bench_up(b);
}

/* Runs a broker that disconnects on each "bad" message, until `good` messages are
 * delivered and `bad` messages are dead.  Returns the seconds that this took. */
static int64_t seconds_to_finish(struct bench *b, int good, int bad)
{
    struct sqlite3 *db = b->w.t.app;
    int64_t from_us = b->w.sim.mono_us;

    while (delivered(b) < good || sql_get(db, "SELECT count(*) FROM outbox_held"
                                              " WHERE state = 'dead'") < bad) {
        serve_once(&b->r, "bad");
        assert_true(b->w.sim.mono_us - from_us < INT64_C(7200000000));
    }
    return (b->w.sim.mono_us - from_us) / 1000000;
}

static void check_head(struct bench *b, int bad, int most_s)
{
    struct relay *r = slowest(b);

    relay_put(r, "bad", bad);
    relay_put(r, "good", 100);
    assert_true(seconds_to_finish(b, 100, bad) < most_s);
    /* The relay may need these connections, and no more:
     * - the first one;
     * - two that the broker ends while a full window is in flight;
     * - four per bad message: it ends three connections in which it is sent alone,
     *   and a fourth when it is retried as a suspect. */
    assert_true(r->out->connects <= 1u + 2 + 4 * (unsigned)bad);
}

CASE(test_one_poison_message_delays_a_backlog_by_under_30_seconds)
{
    check_head(b, 1, 30);
}

CASE(test_three_poison_messages_delay_a_backlog_by_under_a_minute)
{
    check_head(b, 3, 60);
}

/* With ten bad messages in a row, the broker seems to end every connection. So the
 * reconnect backoff grows to its maximum, and stays there until the broker accepts
 * a message. */
CASE(test_ten_poison_messages_delay_a_backlog_by_under_47_minutes)
{
    check_head(b, 10, 2800);
}

/* Each bad message has its own topic.  If they shared one, the relay would take
 * that topic for forbidden, and they would wait instead of becoming dead. */
CASE(test_scattered_poison_messages_delay_a_backlog_by_under_20_seconds_each)
{
    struct relay *r = slowest(b);

    for (int i = 0; i < 10; i++) {
        const char topic[] = {'b', 'a', 'd', (char)('a' + i), '\0'};

        relay_put(r, topic, 1);
        relay_put(r, "good", 10);
    }
    assert_true(seconds_to_finish(b, 100, 10) < 10 * 20);
}

/* The broker refuses "bad" and disconnects before it reads the next message. */
static void refuse_and_hang_up(struct relay *r)
{
    relay_run_ms(r, 100);
    for (size_t i = 0; i < r->out->count; i++) {
        int is_bad = is_unacked_on(&r->out->sent[i], "bad");

        if (r->out->sent[i].is_settled)
            continue;
        fake_settle(r->out, i, is_bad ? 0x87 : 0);
        if (is_bad) {
            fake_lose(r->out, POSTBAG_ELINK, 0);
            return;
        }
    }
}

static struct relay *tries_often(struct bench *b)
{
    b->r.options.max_attempts = 1000000;
    b->r.options.retry_base_ms = 10;
    b->r.options.retry_cap_ms = 100;
    b->r.options.reconnect_cap_ms = 1000;
    return slowest(b);
}

static void refuse_until_delivered(struct bench *b, int good)
{
    for (int i = 0; i < 600; i++) {
        refuse_and_hang_up(&b->r);
        if (delivered(b) == good)
            return;
    }
    fail_msg("%d of %d are delivered", (int)delivered(b), good);
}

/* Mosquitto 2.0.11 with max_queued_messages 0 disconnects after it has refused a
 * message. */
CASE(test_good_messages_arrive_if_the_broker_hangs_up_after_refusals)
{
    struct relay *r = tries_often(b);

    for (int i = 0; i < 10; i++) {
        relay_put(r, "bad", 1);
        relay_put(r, "good", 1);
    }
    refuse_until_delivered(b, 10);
}

CASE(test_suspect_is_retried_if_the_broker_hangs_up_after_refusals)
{
    struct relay *r = tries_often(b);

    relay_put(r, "good", 1);
    serve_until_held(r, "good", 1);
    relay_put(r, "bad", 1);
    refuse_until_delivered(b, 1);
}

int main(void)
{
    return run_cases();
}
