/* SPDX-License-Identifier: MIT */
/* Tests the relay on simulated slow links (radio.h), whose properties come from a
 * seed. POSTBAG_SEED repeats the run with that seed. */
#include "unit.h"

#include <stdlib.h>

#include "base/lesser.h"
#include "radio.h"
#include "seed.h"

enum { MINUTE_MS = 60 * 1000, GPRS = 2500 };

static void put(
    struct radio *r, const char *topic, int64_t count, int64_t bytes)
{
    sql_run(r->bench.w.t.app,
        "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT %d)"
        " INSERT INTO outbox(topic, payload, priority)"
        " SELECT '%s', zeroblob(%d), %d FROM n",
        (int)count, topic, (int)bytes, strcmp(topic, "alarm") == 0);
}

/* Returns a random number from `least` to least * 2^doublings. The result is as
 * likely to be within [least, 2 * least] as within [2 * least, 4 * least], and so
 * on. */
static int64_t draw(struct radio *r, int64_t least, uint32_t doublings)
{
    least <<= rng_below(&r->rng, doublings);
    return rng_between(&r->rng, least, 2 * least);
}

static void alarms_overtake_a_drain(struct radio *r)
{
    int64_t bytes = draw(r, 250, 3);
    int late = 0;

    r->rate = GPRS;
    r->rtt_ms = 1000;
    r->bench.r.options.batch_max = rng_chance(&r->rng, 500) ? 64 : 1;
    radio_start(r);
    put(r, "first", 1, draw(r, 200, 6));
    put(r, "bulk", 200 * GPRS / bytes, bytes);
    radio_run(r, 25000);
    for (int i = 0; i < 15; i++) {
        radio_run(r, rng_between(&r->rng, 3000, 6000));
        put(r, "alarm", 1, 50);
        /* Allow 4 s for the alarm to arrive, and half a round trip for its
         * PUBACK. */
        radio_run(r, 4000 + r->rtt_ms / 2);
        late += r->bench.r.sender->cursor.lanes[1].count > 0;
    }
    /* At most 7 of the 15 alarms may be late, so the median delay is within the
     * limit. */
    assert_in_range(late, 0, 7);
}

/* Drains a backlog of messages with payloads of `bytes`. The throughput must be
 * at least 90 % of what a relay with an always full window would reach. */
static void assert_goodput(struct radio *r, int64_t bytes)
{
    int64_t window = lesser(63, 57344 / (bytes + 4)) * (bytes + 200);
    int64_t trip_ms =
        (1 + r->has_nagle) * r->rtt_ms + (bytes + 200) * 1000 / r->rate;
    int64_t rate = lesser(r->rate, window * 1000 / trip_ms);
    int64_t before = r->acked_bytes;

    put(r, "bulk", 50 * trip_ms * rate / 1000 / bytes + 9, bytes);
    radio_run(r, 41 * trip_ms);
    assert_in_range(
        (r->acked_bytes - before) * 100000 / (40 * trip_ms * rate), 90, 200);
}

static void a_drain_fills_the_link(struct radio *r)
{
    r->rate = draw(r, 250, 10);
    r->rtt_ms = draw(r, 80, 7);
    r->has_nagle = rng_chance(&r->rng, 500);
    radio_start(r);
    assert_goodput(r, draw(r, 1000, 4));
}

/* The round-trip time rises from 100 ms to over a second. The relay must not
 * mistake that delay for a queue on the link, so its throughput must stay
 * high. */
static void a_longer_round_trip_is_no_queue(struct radio *r)
{
    r->rate = draw(r, 20000, 3);
    r->rtt_ms = 100;
    radio_start(r);
    put(r, "bulk", 1, 4000);
    radio_run(r, 1000);
    r->rtt_ms = draw(r, 1200, 2);
    put(r, "bulk", 500, 4000);
    radio_run(r, MINUTE_MS);
    assert_goodput(r, 4000);
}

static int64_t dead(struct radio *r)
{
    return sql_get(r->bench.w.t.app,
        "SELECT count(*) FROM outbox_held WHERE state = 'dead'");
}

static void send_readings(struct radio *r, int minutes)
{
    for (int i = 0; i < minutes && dead(r) == 0; i++) {
        put(r, "reading", 1, 65);
        radio_run(r, MINUTE_MS);
    }
}

/* The relay must keep its connection while large messages make slow
 * progress. */
static void a_moving_transfer_is_not_given_up(struct radio *r)
{
    r->rate = draw(r, 250, 2);
    r->rtt_ms = rng_between(&r->rng, 100, 10000);
    r->bench.r.options.health_topic = "health";
    radio_start(r);
    for (int i = 0; i < 4; i++)
        put(r, "large", 1, rng_between(&r->rng, 10000, 60000));
    radio_run(r, 20000);
    /* The link stalls for ten round trips, as in a TCP retransmission. */
    r->is_cut = 1;
    radio_run(r, 10 * r->rtt_ms);
    r->is_cut = 0;
    radio_run(r, 250000 / r->rate * 1000 + MINUTE_MS);
    assert_int_equal(r->connects, 1);
    assert_false(postbag__held_queue_has_work(&r->bench.r.sender->held));
}

/* If ack_timeout_ms is set, the relay aborts a stalled connection after that
 * time, even on a very slow link. */
static void a_timeout_that_is_set_does_not_grow(struct radio *r)
{
    r->rate = 250;
    r->rtt_ms = 10000;
    r->bench.r.options.ack_timeout_ms = 30000;
    radio_start(r);
    r->is_cut = 1;
    put(r, "reading", 1, 65);
    radio_run(r, 30100);
    assert_int_equal(r->bench.r.out->aborts, 1);
}

static void start_with_outages(struct radio *r, int64_t up_ms)
{
    r->rate = draw(r, 1000, 1);
    r->rtt_ms = draw(r, 300, 2);
    r->up_ms = up_ms;
    r->down_ms = draw(r, 20000, 2);
    r->outage = (enum outage)rng_below(&r->rng, OUTAGES);
    r->bench.r.options.reconnect_cap_ms = 20000;
    r->bench.r.options.retry_cap_ms = MINUTE_MS;
    radio_start(r);
}

/* The link is never up for long enough to carry the large message. That message
 * must not become dead, and must be delivered once the outages end. */
static void outages_kill_no_message(struct radio *r)
{
    start_with_outages(r, 22000);
    put(r, "large", 1, 60000);
    send_readings(r, 40);
    assert_int_equal(dead(r), 0);
    assert_true(r->bench.r.sender->flow.delivered >= 14);
    r->down_ms = 0;
    radio_run(r, 6 * MINUTE_MS);
    assert_int_equal(r->bench.r.sender->flow.delivered, 41);
}

/* A message must not be blamed for outages that the relay cannot see. With this
 * seed, there are four outages behind a proxy, and each ends before the relay
 * reconnects. So the relay sees only that the connection broke four times while the
 * large message was in flight. */
static void hidden_outages_kill_no_message(struct radio *r)
{
    r->rng.state = 43;
    outages_kill_no_message(r);
}

static void a_message_that_makes_the_broker_hang_up_dies(struct radio *r)
{
    start_with_outages(
        r, rng_chance(&r->rng, 500) ? 4 * MINUTE_MS : 999 * MINUTE_MS);
    if (r->outage == OUTAGE_BEHIND_PROXY)
        /* Switch the outages off. Behind a proxy, the relay could not
         * distinguish an outage from a disconnect that the message has
         * caused. */
        r->down_ms = 0;
    put(r, rng_chance(&r->rng, 500) ? "poison" : "oversize", 1,
        draw(r, 200, 8));
    send_readings(r, 120);
    assert_int_equal(dead(r), 1);
    assert_int_equal(sql_get(r->bench.w.t.app,
                         "SELECT seq FROM outbox_held WHERE state = 'dead'"),
        1);
}

/* The broker's TCP stack acknowledges much of the message before the broker reads
 * the message's size and hangs up. To the relay, those TCP acknowledgements look
 * like progress. The message must still become dead. */
static void an_oversized_message_dies_on_a_fast_link(struct radio *r)
{
    r->rate = 1000000;
    r->rtt_ms = 50;
    radio_start(r);
    r->buffer_bytes = 40000;
    put(r, "oversize", 1, 65000);
    send_readings(r, 10);
    assert_int_equal(dead(r), 1);
}

static void bulk_waits_no_longer_than_allowed(struct radio *r)
{
    enum { PUTS = 60 };
    int64_t gap_ms = draw(r, 2000, 4);
    int gaps = (int)draw(r, 3, 3);

    r->rate = 10 * GPRS;
    r->rtt_ms = 200;
    r->bench.r.options.batch_max = (uint32_t)draw(r, 3, 4);
    r->bench.r.options.batch_wait_ms = (uint32_t)(gaps * gap_ms);
    radio_start(r);
    for (int i = 1; i <= PUTS; i++) {
        r->bench.w.sim.wall_ms += rng_between(&r->rng, -9, 9) * MINUTE_MS;
        put(r, "reading", 1, 65);
        radio_run(r, gap_ms);
        assert_true((int)r->bench.r.e.shared.meter.sent >= i - gaps);
    }
    assert_in_range(r->bench.r.out->count, 2, PUTS / 3);
}

struct scenario {
    void (*run)(struct radio *r);
    uint64_t seeds;
};

static void run_seeds(void **state)
{
    const struct scenario *s = *state;
    const char *only = getenv("POSTBAG_SEED");
    uint64_t seed =
        only != NULL ? strtoull(only, NULL, 10) : test_first_seed(1);
    uint64_t end = seed + s->seeds * (getenv("POSTBAG_PROVE") != NULL ? 10 : 1);

    do {
        struct radio *r = radio_new(seed);

        (void)fprintf(stderr, "POSTBAG_SEED=%" PRIu64 "\n", seed);
        s->run(r);
        radio_free(r);
    } while (only == NULL && ++seed < end);
}

#define SEEDS(run, count) \
    { \
#run, run_seeds, NULL, NULL, &(struct scenario) \
        { \
            run, count \
        } \
    }

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        SEEDS(bulk_waits_no_longer_than_allowed, 3),
        SEEDS(alarms_overtake_a_drain, 6),
        SEEDS(a_drain_fills_the_link, 6),
        SEEDS(a_longer_round_trip_is_no_queue, 1),
        SEEDS(a_moving_transfer_is_not_given_up, 3),
        SEEDS(a_timeout_that_is_set_does_not_grow, 1),
        SEEDS(an_oversized_message_dies_on_a_fast_link, 1),
        SEEDS(outages_kill_no_message, 8),
        SEEDS(hidden_outages_kill_no_message, 1),
        SEEDS(a_message_that_makes_the_broker_hang_up_dies, 6),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
