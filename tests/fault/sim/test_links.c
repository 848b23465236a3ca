/* SPDX-License-Identifier: MIT */
/* The sender on seeded narrow links (radio.h).  POSTBAG_SEED replays one. */
#include "unit.h"

#include <stdlib.h>

#include "base/lesser.h"
#include "radio.h"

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

/* Each order of magnitude is about as likely. */
static int64_t draw(struct radio *r, int64_t least, uint32_t doublings)
{
    least <<= luck_below(&r->luck, doublings);
    return luck_between(&r->luck, least, 2 * least);
}

static void alarms_overtake_a_drain(struct radio *r)
{
    int64_t bytes = draw(r, 250, 3);
    int late = 0;

    r->rate = GPRS;
    r->rtt_ms = 1000;
    r->bench.r.options.batch_max = luck_hits(&r->luck, 500) ? 64 : 1;
    radio_start(r);
    put(r, "first", 1, draw(r, 200, 6));
    put(r, "bulk", 200 * GPRS / bytes, bytes);
    radio_run(r, 25000);
    for (int i = 0; i < 15; i++) {
        radio_run(r, luck_between(&r->luck, 3000, 6000));
        put(r, "alarm", 1, 50);
        radio_run(r, 4000 + r->rtt_ms / 2); /* and its PUBACK */
        late += r->bench.r.sender->cursor.lanes[1].count > 0;
    }
    assert_in_range(late, 0, 7); /* the median */
}

/* Compares with a window that is always full. */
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
    r->has_nagle = luck_hits(&r->luck, 500);
    radio_start(r);
    assert_goodput(r, draw(r, 1000, 4));
}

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

struct scenario {
    void (*run)(struct radio *r);
    uint64_t seeds;
};

static void run_seeds(void **state)
{
    const struct scenario *s = *state;
    const char *only = getenv("POSTBAG_SEED");
    uint64_t seed = only != NULL ? strtoull(only, NULL, 10) : 1;
    uint64_t last = s->seeds * (getenv("POSTBAG_PROVE") != NULL ? 10 : 1);

    do {
        struct radio *r = radio_new(seed);

        (void)fprintf(stderr, "%lu ", (unsigned long)seed);
        s->run(r);
        radio_free(r);
    } while (only == NULL && ++seed <= last);
}

#define SEEDS(run, count) \
    { \
#run, run_seeds, NULL, NULL, &(struct scenario) \
        { \
            run, count \
        } \
    }

int main(void)
{
    const struct CMUnitTest tests[] = {
        SEEDS(alarms_overtake_a_drain, 6),
        SEEDS(a_drain_fills_the_link, 10),
        SEEDS(a_longer_round_trip_is_no_queue, 2),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
