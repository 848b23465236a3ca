/* SPDX-License-Identifier: MIT */
/* Tests the limit on the bulk bytes in flight, which adapts to the link's speed.
 * The tests simulate a GPRS link. Sending a packet takes one second, and its PUBACK
 * arrives one second after that. */
#include "sender/bulk_limit.h"

#include "unit.h"

enum { PACKET = 2300, PATH_MS = 1250, SECOND = 1000 * 1000, RING = 64 };

struct path {
    struct bulk_limit limit;
    struct window window;
    struct slot slots[RING];
    int64_t puback_us[RING];
    int64_t now_us, free_us;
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

int main(void)
{
    return run_cases();
}
