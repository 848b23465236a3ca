/* SPDX-License-Identifier: MIT */
/* Tests the limit on the bulk bytes in flight, which adapts to the link's speed.
 * The tests simulate a GPRS link. Sending a packet takes one second, and its PUBACK
 * arrives one second after that. */
#include "sender/bulk_limit.h"

#include "base/lesser.h"
#include "unit.h"

enum { PACKET = 2300, PATH_MS = 1250, SECOND = 1000 * 1000, RING = 64 };

struct path {
    struct bulk_limit limit;
    struct window window;
    struct slot slots[RING];
    int64_t puback_us[RING];
    int64_t now_us, free_us;
    int64_t later_us; /* what `drain` adds to the round trip after a second */
    unsigned sent, answered;
};

/* Sends as many packets as the limit allows, then processes the next PUBACK.  The
 * PUBACKs of the new packets will be late by extra_s seconds. */
static void step(struct path *p, int64_t extra_s)
{
    unsigned at;

    while (bulk_limit_allows(&p->limit, &p->window)) {
        at = p->sent++ % RING;
        p->window.packets += PACKET;
        p->slots[at] = (struct slot){.packet = PACKET,
            .sent_us = p->now_us,
            .flight = (uint32_t)p->window.packets};
        p->free_us = (p->free_us > p->now_us ? p->free_us : p->now_us) + SECOND;
        p->puback_us[at] = p->free_us + (1 + extra_s) * SECOND;
        bulk_limit_take(&p->limit, PACKET, PATH_MS);
    }
    at = p->answered++ % RING;
    if (p->puback_us[at] > p->now_us)
        p->now_us = p->puback_us[at];
    postbag__bulk_limit_update(&p->limit, &p->slots[at], p->now_us);
    bulk_limit_release(&p->limit, PACKET);
    p->window.packets -= PACKET;
}

/* Restarts the limit, and runs until nothing is in flight.  A restarted limit
 * allows no send until the link is empty, so that it can measure the round trip
 * time without other traffic. */
static void run_until_drained(struct path *p)
{
    postbag__bulk_limit_restart(&p->limit, 5 * SECOND);
    do
        step(p, 0);
    while (p->limit.trip_packet != 0);
}

PLAIN_CASE(test_bulk_limit_is_four_packets_on_gprs)
{
    struct path p = {0};

    run_until_drained(&p);
    assert_in_range(p.limit.bytes, 3 * PACKET + 1, 4 * PACKET);
}

/* The link is far from full, but Nagle's algorithm delays each PUBACK after the first by a
 * second round trip.  TCP's slow start makes one of them late. */
PLAIN_CASE(test_bulk_limit_grows_for_bundles_behind_nagle)
{
    struct bulk_limit limit;
    int64_t now_us = SECOND;

    postbag__bulk_limit_restart(&limit, SECOND);
    for (int i = 0; i < 24; i++) {
        const struct slot slot = {.is_bundle = 1,
            .more = 99,
            .packet = bulk_limit_bundle(&limit),
            .flight = limit.bytes,
            .sent_us = now_us};

        now_us += i == 0 ? 620000 : i == 1 ? 1900000 : 1250000;
        bulk_limit_take(&limit, slot.packet, 600);
        postbag__bulk_limit_update(&limit, &slot, now_us);
        bulk_limit_release(&limit, slot.packet);
    }
    assert_true(limit.bytes > 125000);
}

PLAIN_CASE(test_bulk_limit_does_not_grow_after_one_late_puback)
{
    struct path p = {0};

    run_until_drained(&p);
    step(&p, 4);
    for (int i = 0; i < 40; i++) {
        step(&p, 0);
        assert_in_range(p.limit.bytes, 0, 4 * PACKET);
    }
}

PLAIN_CASE(test_bulk_limit_grows_after_a_lasting_rise_in_round_trip_time)
{
    struct path p = {0};

    run_until_drained(&p);
    for (int i = 0; i < 40; i++)
        step(&p, 4);
    assert_true(p.limit.bytes > 6 * PACKET);
}

/* ---- a link of 10 kB/s with a round trip of 100 ms ---- */

enum { SMALL = 1200, TRIP_MS = 220, MS = 1000 };

/* Processes a PUBACK that took delay_ms, with `flight` bytes in flight before it. */
static void answer(struct path *p, uint32_t flight, int64_t delay_ms)
{
    const struct slot slot = {
        .packet = SMALL, .sent_us = p->now_us, .flight = flight};

    p->now_us += delay_ms * MS;
    postbag__bulk_limit_update(&p->limit, &slot, p->now_us);
}

/* Keeps the link full for a number of PUBACKs.  TCP reports a round trip of tcp_ms. */
static void keep_full(struct path *p, int pubacks, uint32_t tcp_ms)
{
    for (int i = 0; i < pubacks; i++) {
        uint32_t flight = p->limit.bytes + SMALL;

        bulk_limit_take(&p->limit, SMALL, tcp_ms);
        bulk_limit_take(&p->limit, SMALL, tcp_ms);
        answer(p, flight, flight / 10);
        bulk_limit_release(&p->limit, SMALL);
        bulk_limit_release(&p->limit, SMALL);
    }
}

/* Connects, measures a round trip of trip_ms, and lets the limit settle. */
static void settle(struct path *p, int64_t trip_ms)
{
    postbag__bulk_limit_restart(&p->limit, SECOND);
    bulk_limit_take(&p->limit, SMALL, 100);
    answer(p, SMALL, trip_ms);
    bulk_limit_release(&p->limit, SMALL);
    keep_full(p, 200, 100);
    assert_in_range(p->limit.bytes, 9000, 13000);
}

PLAIN_CASE(test_bulk_limit_grows_little_when_a_packet_meets_an_empty_link)
{
    struct path p = {0};

    /* After a lost segment, the link is empty before the PUBACKs are processed. */
    settle(&p, TRIP_MS);
    answer(&p, p.limit.bytes, TRIP_MS);
    assert_in_range(p.limit.bytes, 9000, 13000 + SMALL);
}

PLAIN_CASE(test_bulk_limit_follows_a_link_that_has_become_faster)
{
    struct path p = {0};

    settle(&p, TRIP_MS);
    for (int trip = 0; trip < 12; trip++)
        for (uint32_t n = p.limit.bytes / SMALL; n > 0; n--)
            answer(&p, p.limit.bytes, TRIP_MS);
    assert_true(p.limit.bytes > 100000);
}

PLAIN_CASE(test_bulk_limit_does_not_take_a_shaper_for_a_new_path)
{
    struct path p = {0};

    /* The shaper lets the first packet pass at once. */
    settle(&p, 100);
    assert_true(p.limit.is_draining);
    bulk_limit_take(&p.limit, SMALL, 100);
    answer(&p, 10000, 1100);
    /* The link is empty now, but the shaper and an alarm delay the next packet.  TCP's
     * estimate still includes our own queue. */
    answer(&p, SMALL, 700);
    bulk_limit_release(&p.limit, SMALL);
    keep_full(&p, 200, 900);
    assert_in_range(p.limit.bytes, 9000, 18000);
}

/* ---- a link of 10 kB/s with a round trip of 600 ms ---- */

enum { READING = 400, READING_US = 40 * MS, FAR_US = 600 * MS };

/* Sends for a minute, and returns the bytes per second.  With Nagle's algorithm, PUBACKs
 * come in one burst per cycle_us.  Every stall_every packets, TCP needs two round trips
 * to repair a loss. */
static int64_t drain(struct path *p, int64_t cycle_us, unsigned stall_every)
{
    int64_t last_us = 0;

    postbag__bulk_limit_restart(&p->limit, 2 * FAR_US);
    for (p->now_us = 1; p->now_us < 60 * SECOND; p->answered++) {
        while (p->sent - p->answered < RING &&
               bulk_limit_allows(&p->limit, &p->window)) {
            unsigned at = p->sent++ % RING;

            p->window.packets += READING;
            p->slots[at] = (struct slot){.packet = READING,
                .sent_us = p->now_us,
                .flight = (uint32_t)p->window.packets};
            p->free_us = greater(p->free_us, p->now_us) + READING_US;
            int64_t due_us = p->free_us + FAR_US;
            if (p->now_us > SECOND)
                due_us += p->later_us;
            if (stall_every != 0 && p->sent % stall_every == 0)
                due_us += 2 * FAR_US;
            last_us = greater(last_us, (due_us / cycle_us + 1) * cycle_us);
            p->puback_us[at] = last_us;
            bulk_limit_take(&p->limit, READING, FAR_US / MS);
        }
        p->now_us = p->puback_us[p->answered % RING];
        postbag__bulk_limit_update(
            &p->limit, &p->slots[p->answered % RING], p->now_us);
        bulk_limit_release(&p->limit, READING);
        p->window.packets -= READING;
    }
    return (int64_t)p->answered * READING / 60;
}

PLAIN_CASE(test_bulk_limit_keeps_a_steady_link_busy)
{
    struct path p = {0};

    assert_in_range(drain(&p, 1, 0), 9500, 10100);
}

PLAIN_CASE(test_bulk_limit_keeps_a_link_with_nagles_algorithm_busy)
{
    struct path p = {0};

    assert_in_range(drain(&p, 680 * MS, 0), 9500, 10100);
}

/* A target of two of the shortest round trips would take the longer one for a queue. */
PLAIN_CASE(test_bulk_limit_keeps_the_link_busy_when_its_round_trip_grows)
{
    struct path p = {.later_us = 400 * MS};

    assert_in_range(drain(&p, 1080 * MS, 0), 9500, 10100);
}

PLAIN_CASE(test_bulk_limit_keeps_a_lossy_link_busy)
{
    struct path p = {0};

    assert_in_range(drain(&p, 1, 100), 9500, 10100);
}

/* ---- bundles behind Nagle's algorithm, with a round trip of 600 ms ---- */

enum { SEGMENT = 1400 };

/* Sends bundles of at least two whole rows while the limit allows, until a PUBACK
 * arrives.  The broker holds those until held_us. */
static void send_bundles(
    struct path *p, int64_t rate, uint32_t row, int64_t held_us)
{
    while (bulk_limit_allows(&p->limit, &p->window) &&
           bulk_limit_ready_us(&p->limit) <=
               greater(held_us, p->puback_us[p->answered % RING])) {
        p->now_us = greater(p->now_us, bulk_limit_ready_us(&p->limit));
        unsigned at = p->sent++ % RING;
        int64_t rows = greater(bulk_limit_bundle(&p->limit) / row, 2);
        uint32_t packet = (uint32_t)rows * row;

        p->window.packets += packet;
        p->slots[at] = (struct slot){.is_bundle = 1,
            .more = (uint16_t)(rows - 1),
            .packet = packet,
            .sent_us = p->now_us,
            .flight = (uint32_t)p->window.packets};
        p->free_us =
            greater(p->free_us, p->now_us) + (int64_t)packet * SECOND / rate;
        p->puback_us[at] = p->free_us + FAR_US;
        bulk_limit_take(&p->limit, packet, FAR_US / MS);
        postbag__bulk_limit_space(&p->limit, &p->slots[at], p->now_us);
    }
}

/* Sends for two minutes, and returns the percentage of the link that it has used.  The
 * broker holds its PUBACKs until TCP has acknowledged the previous ones, which the next
 * segment does.  The limit starts low, as it is after a late PUBACK. */
static int64_t drain_bundles(int64_t rate, uint32_t row)
{
    struct path p = {.now_us = SECOND};
    int64_t bytes = 0;

    postbag__bulk_limit_restart(&p.limit, 60 * SECOND);
    p.limit.has_queued = 1;
    for (int64_t held_us = 0; p.now_us < 120 * SECOND;) {
        send_bundles(&p, rate, row, held_us);
        p.now_us = greater(held_us, p.puback_us[p.answered % RING]);
        held_us =
            greater(p.free_us, p.now_us) + SEGMENT * SECOND / rate + FAR_US;
        while (
            p.answered < p.sent && p.puback_us[p.answered % RING] <= p.now_us) {
            const struct slot *slot = &p.slots[p.answered++ % RING];

            postbag__bulk_limit_update(&p.limit, slot, p.now_us);
            bulk_limit_release(&p.limit, slot->packet);
            p.window.packets -= slot->packet;
            bytes += slot->packet;
        }
    }
    return bytes * 100 / (rate * 120);
}

PLAIN_CASE(test_bulk_limit_fills_a_link_with_bundles_of_any_rows)
{
    static const uint32_t rows[] = {40, 700, 2100, 3000, 5000};

    for (int64_t rate = 10000; rate <= 160000; rate *= 2)
        for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
            assert_in_range(drain_bundles(rate, rows[i]), 85, 100);
}

int main(void)
{
    return run_cases();
}
