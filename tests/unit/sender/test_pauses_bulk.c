/* SPDX-License-Identifier: MIT */
/* Tests the hours in which the engine may send bulk messages. */
#include "bench_admin.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

#define PUT_ALARM \
    "INSERT INTO outbox(topic, payload, priority) VALUES ('alarm', '', 1)"

CASE(test_bulk_waits_for_bulk_hours_but_urgent_messages_do_not)
{
    struct relay *r = &b->r;

    b->w.sim.wall_ms = POSTBAG_CLOCK_IS_SET_MS;
    r->options.bulk_hours = "00:02-00:03";
    bench_up(b)->out->auto_settle = 1;
    relay_put(r, "a", 2);
    sql_run(b->w.t.app, PUT_ALARM);
    relay_run_ms(r, 110000);
    assert_string_equal(fake_topics(r->out, 0), "alarm");
    relay_idle_ms(r, 15000);
    assert_string_equal(fake_topics(r->out, 0), "alarm a1 a2");
    sim_pass_ms(&b->w.sim, 60000);
    relay_put(r, "b", 1);
    relay_run_ms(r, 10000);
    assert_int_equal(r->out->count, 3);
}

/* Pauses bulk messages for 300 s while a1 and a2 are in flight. Then puts b1,
 * and makes the broker accept a1 and refuse a2. */
static struct relay *close_in_flight(struct bench *b)
{
    struct relay *r = bench_up(b);

    relay_put(r, "a", 2);
    relay_step(r);
    postbag__schedule_overrule(&r->sender->pauses.schedule, 0, 300);
    relay_put(r, "b", 1);
    fake_settle(r->out, 0, 0);
    fake_settle(r->out, 1, 0x87);
    relay_run_ms(r, 5000);
    return r;
}

CASE(test_paused_bulk_is_not_reserved_and_causes_no_commits)
{
    struct relay *r = close_in_flight(b);
    uint32_t commits = r->e.db.commits;

    r->out->auto_settle = 1;
    r->steps = 0;
    relay_run_ms(r, 200000);
    assert_in_range(r->steps, 1, 200);
    assert_int_equal(r->e.db.commits, commits);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_status ORDER BY seq"),
        "published retry pending");
    relay_idle_ms(r, 105000);
    assert_string_equal(fake_topics(r->out, 2), "a2 b1");
}

CASE(test_held_bulk_stays_paused_while_an_urgent_message_is_retried)
{
    struct relay *r = close_in_flight(b);

    sql_run(b->w.t.app, PUT_ALARM);
    relay_step(r);
    fake_settle(r->out, 2, 0x87);
    relay_run_ms(r, 10000);
    assert_string_equal(fake_topics(r->out, 2), "alarm alarm");
}

CASE(test_paused_bulk_is_dropped_at_the_size_limit_with_drop_oldest)
{
    struct relay *r = &b->r;

    r->options.bulk_hours = "never";
    r->options.max_rows = 16;
    r->options.overflow = "drop_oldest";
    bench_up(b)->out->auto_settle = 1;
    for (int i = 0; i < 10; i++) {
        relay_put(r, "a", 10);
        relay_run_ms(r, 100);
    }
    postbag__schedule_overrule(&r->sender->pauses.schedule, 1, 60);
    relay_run_ms(r, 5000);
    assert_in_range(r->out->count, 1, 16);
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT sum(delivered + dropped) FROM outbox_cursor"),
        100);
}

int main(void)
{
    return run_cases();
}
