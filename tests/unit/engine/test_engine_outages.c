/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Simulates outages of a day and of a month, on the virtual clock. An outage must
 * not use up any message's attempts or make it dead. All messages must be
 * delivered afterwards. Meanwhile, the relay must try to connect as often as its
 * backoff allows.
 */
#include "engine/engine.h"

#include <string.h>

#include "base/backoff.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { HOUR_MS = 3600 * 1000, DAY_MS = 24 * HOUR_MS };

/* ---- the network ---- */

enum outage_kind { REFUSED, NO_ANSWER, LOST };

static void set_outage(struct relay *r, enum outage_kind what)
{
    r->out->connect_err = what == REFUSED ? POSTBAG_ELINK : 0;
    r->out->auto_up = 0;
}

/* Runs for `ms` during an outage. Each connection attempt is refused at once,
 * hangs, or fails late. */
static void run_during_outage(
    struct relay *r, enum outage_kind what, int64_t ms)
{
    set_outage(r, what);
    for (int64_t end_us = r->world->sim.mono_us + ms * 1000;
         r->world->sim.mono_us < end_us;) {
        relay_idle_ms(r, what == LOST ? 5000 : ms);
        if (what == LOST && r->out->is_connecting)
            fake_lose(r->out, POSTBAG_ELINK, 0);
    }
}

static void recover(struct relay *r)
{
    r->out->connect_err = 0;
    r->out->auto_up = 1;
    r->out->auto_settle = 1;
    if (r->out->is_connecting)
        fake_come_up(r->out);
    relay_run_ms(r, 600 * 1000);
}

/* ---- checks after an outage ---- */

static void expect_nothing_charged(struct bench *b)
{
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT (SELECT count(*) FROM outbox_held)"
                            " + (SELECT count(*) FROM outbox_lost)"
                            " + (SELECT sum(iif(tried > acked, deaths, 0)) "
                            "FROM outbox_cursor)"),
        0);
}

static void expect_all_delivered(struct bench *b, int64_t rows)
{
    expect_nothing_charged(b);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sum(delivered) FROM outbox_cursor"), rows);
}

/* Returns how many connection attempts fit in `ms`, assuming that the jitter of
 * each backoff is in the middle of its range. */
static unsigned attempts_in(const struct relay *r, int64_t ms)
{
    unsigned attempts = 0;
    int64_t at = 0;

    while (at < ms) {
        attempts++;
        at += postbag__backoff_ms(attempts, r->config.reconnect_base_ms,
            r->config.reconnect_cap_ms, 0x80808080u);
    }
    return attempts;
}

/* ---- outages ---- */

CASE(test_relay_reconnects_at_the_backoff_rate_during_a_long_outage)
{
    struct relay *r = &b->r;
    unsigned attempts;

    b->w.sim.random_byte = 0x80;
    relay_put(r, "t", 200);
    r->out->connect_err = POSTBAG_ELINK;
    relay_open(r);
    attempts = attempts_in(r, DAY_MS);
    assert_in_range(attempts, 500, 560);
    run_during_outage(r, REFUSED, DAY_MS);
    assert_in_range(r->out->connects, attempts - 1, attempts + 1);
    assert_int_equal(r->out->count, 0);
    expect_nothing_charged(b);
    recover(r);
    expect_all_delivered(b, 200);
    assert_int_equal(r->errors, 0);
}

/* More than 60 messages are in flight when the outage begins. Connection
 * attempts then fail in all three ways. */
CASE(test_day_long_outage_during_sending_loses_no_message)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 200);
    relay_run_ms(r, 10);
    assert_true(r->out->in_flight > 60);
    set_outage(r, REFUSED);
    fake_lose(r->out, POSTBAG_ELINK, 0);
    for (int hour = 0; hour < 24; hour++) {
        run_during_outage(r, (enum outage_kind)(hour % 3), HOUR_MS);
        relay_put(r, "u", 10);
    }
    /* After the first few, attempts are between 30 s and 300 s apart. */
    assert_in_range(r->out->connects, 288, 1000);
    expect_nothing_charged(b);
    recover(r);
    expect_all_delivered(b, 440);
    assert_int_equal(r->errors, 0);
}

/* Reboots with the wall clock at 1970, after a clean stop or a power cut. */
static void boot_anew(struct bench *b, int is_orderly)
{
    struct relay *r = &b->r;

    if (is_orderly)
        relay_close(r);
    else
        relay_kill(r);
    b->w.sim.boot++;
    b->w.sim.mono_us = 30 * 1000000;
    b->w.sim.wall_ms = 30 * 1000;
    relay_init(r, &b->w);
    r->options.poll_ms = 60000;
    set_outage(r, REFUSED);
    relay_open(r);
}

CASE(test_month_long_outage_with_clock_resets_to_1970_loses_no_message)
{
    struct relay *r = &b->r;
    unsigned connects = 0;
    int64_t put = 200;

    r->options.poll_ms = 60000;
    (void)bench_up(b);
    relay_put(r, "t", 200);
    relay_run_ms(r, 10);
    assert_true(r->out->in_flight > 60);
    for (int day = 0; day < 30; day++) {
        boot_anew(b, day % 5 == 4);
        for (int hour = 0; hour < 24; hour += 8) {
            relay_put(r, "u", 5);
            run_during_outage(
                r, (enum outage_kind)((day + hour / 8) % 3), 8 * HOUR_MS);
        }
        put += 15;
        connects += r->out->connects;
        assert_int_equal(r->out->count, 0);
    }
    assert_in_range(connects, 30 * 288, 30 * 1000);
    expect_nothing_charged(b);
    recover(r);
    expect_all_delivered(b, put);
    assert_int_equal(r->errors, 0);
}

/* Each day the link comes up, and is lost before any PUBACK arrives.  Later that
 * day the power fails.  No message is in flight by then, so the relay must not
 * suspect any message of causing a crash. */
CASE(test_brief_connections_during_an_outage_use_up_no_delivery_attempts)
{
    struct relay *r = &b->r;

    r->options.poll_ms = 60000;
    relay_put(r, "t", 40);
    (void)bench_up(b);
    for (int day = 0; day < 30; day++) {
        boot_anew(b, 0);
        run_during_outage(r, REFUSED, 12 * HOUR_MS);
        r->out->connect_err = 0;
        r->out->auto_up = 1;
        while (r->out->in_flight == 0)
            relay_idle_ms(r, 1000);
        set_outage(r, REFUSED);
        fake_lose(r->out, POSTBAG_ELINK, 0);
        run_during_outage(r, REFUSED, 12 * HOUR_MS);
        expect_nothing_charged(b);
    }
    recover(r);
    expect_all_delivered(b, 40);
}

int main(void)
{
    return run_cases();
}
