/* SPDX-License-Identifier: MIT */
/* Tests that the callback on_pressure is called promptly, and exactly once, each
 * time the outbox's fill level changes to another step, such as 50 or 80 %. */
#include "maintenance/alarm.h"

#include "postbag/stats.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

struct alarm_calls {
    int levels[16];
    int count;
    struct postbag_pressure last;
};

static void note(void *ctx, int level, const struct postbag_pressure *p)
{
    struct alarm_calls *t = ctx;

    assert_true(t->count < 16);
    t->levels[t->count++] = level;
    t->last = *p;
}

static struct relay *up(struct bench *b, struct alarm_calls *t)
{
    memset(t, 0, sizeof(*t));
    b->r.options.on_pressure = note;
    b->r.options.pressure_ctx = t;
    return bench_up(b);
}

static void expect(const struct alarm_calls *t, int count, int level)
{
    assert_int_equal(t->count, count);
    assert_int_equal(t->levels[count - 1], level);
}

static void put(struct relay *r, int count)
{
    for (int i = 0; i < count; i++)
        relay_put(r, "t", 1);
    relay_run_ms(r, 200);
}

CASE(test_each_pressure_level_is_reported_once)
{
    struct alarm_calls t;
    struct relay *r;

    b->r.options.max_rows = 22; /* bulk may use 20 of the 22 rows */
    r = up(b, &t);
    put(r, 9);
    assert_int_equal(t.count, 0);
    put(r, 1);
    expect(&t, 1, 50);
    assert_int_equal(t.last.rows, 10);
    assert_int_equal(t.last.rows_fill, 500);
    put(r, 5);
    assert_int_equal(t.count, 1);
    put(r, 5); /* passes the levels 80, 95 and 100 at once */
    expect(&t, 2, 100);
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 2000);
    expect(&t, 3, 0);
    assert_int_equal(t.last.rows, 0);
}

CASE(test_pressure_is_checked_at_most_ten_times_a_second)
{
    struct alarm_calls t;
    struct relay *r;

    b->r.options.max_rows = 228; /* bulk may use 200 of the 228 rows */
    r = up(b, &t);
    relay_run_ms(r, 500);
    /* This put makes the relay check the fill level. The 99 puts below follow
     * within a tenth of a second, so they must cause no further check. */
    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    b->w.sim.calls[SIM_ROOM] = 0;
    for (int i = 0; i < 99; i++) {
        relay_put(r, "t", 1);
        relay_step(r);
    }
    assert_int_equal(b->w.sim.calls[SIM_ROOM], 0);
    assert_int_equal(t.count, 0);
    relay_tick(r); /* one more step, without a new put */
    relay_idle_ms(r, 110);
    /* The free space was read twice: once for the alarm, and once for the guard
     * that refuses puts on a full disk. */
    assert_int_equal(b->w.sim.calls[SIM_ROOM], 2);
    expect(&t, 1, 50);
}

CASE(test_pressure_is_reported_when_other_programs_fill_the_disk)
{
    struct alarm_calls t;
    struct relay *r;

    b->r.options.min_free_bytes = 1000;
    r = up(b, &t);
    relay_idle_ms(r, 10000);
    assert_int_equal(t.count, 0);
    b->w.sim.room.free_bytes = 1900;
    relay_idle_ms(r, 6000);
    expect(&t, 1, 50);
    assert_int_equal(t.last.free_bytes, 1900);
    b->w.sim.room.free_bytes = 900;
    relay_idle_ms(r, 6000);
    expect(&t, 2, 100);
    b->w.sim.room.free_bytes = 10000;
    relay_idle_ms(r, 6000);
    expect(&t, 3, 0);
}

CASE(test_pressure_is_not_checked_without_a_callback)
{
    struct relay *r;

    b->r.options.max_rows = 22; /* bulk may use 20 of the 22 rows */
    b->r.options.min_free_bytes = 1000;
    r = bench_up(b);
    put(r, 20);
    assert_null(r->e.alarm.gauge.port);
    assert_int_equal(postbag__alarm_deadline(&r->e.alarm), INT64_MAX);
}

int main(void)
{
    return run_cases();
}
