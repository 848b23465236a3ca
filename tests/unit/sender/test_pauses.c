/* SPDX-License-Identifier: MIT */
/* Tests what a relay does while an operator has paused its destination. */
#include "bench_admin.h"
#include "postbag/admin.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static void set_paused(struct bench *b, unsigned is_paused)
{
    struct postbag_admin *a = open_admin(b);

    assert_ok(postbag_admin_pause(a, NULL, is_paused));
    assert_int_equal(postbag_admin_pause(a, "x", 1), POSTBAG_ENOTFOUND);
    postbag_admin_close(a);
}

CASE(test_paused_relay_settles_rows_in_flight_and_sends_no_more)
{
    struct relay *r = bench_up(b);

    relay_put(r, "a", 2);
    relay_step(r);
    set_paused(b, 1);
    relay_put(r, "b", 2);
    fake_settle(r->out, 0, 0);
    /* The broker refuses a2.  Its retry becomes due during the pause and must
     * wait. */
    fake_settle(r->out, 1, 0x87);
    r->out->auto_settle = 1;
    r->steps = 0;
    relay_run_ms(r, 600000);
    assert_in_range(r->steps, 1, 600);
    assert_string_equal(fake_topics(r->out, 0), "a1 a2");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT sum(delivered) FROM outbox_cursor"), 1);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state FROM outbox_status ORDER BY seq"),
        "published retry pending pending");
    set_paused(b, 0);
    relay_run_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 2), "a2 b1 b2");
    assert_has(r->log, "resumed");
}

CASE(test_pause_applies_to_a_relay_that_starts_later)
{
    set_paused(b, 1);
    relay_put(&b->r, "a", 1);
    relay_run_ms(bench_up(b), 5000);
    assert_int_equal(b->r.out->count, 0);
    assert_has(b->r.log, "paused");
}

CASE(test_nothing_is_sent_while_the_pause_flag_is_unreadable)
{
    struct relay *r = bench_up(b);

    sql_run(b->w.t.app, "ALTER TABLE outbox_dest RENAME paused TO away");
    relay_put(r, "a", 1);
    relay_run_ms(r, 2000);
    assert_int_equal(r->out->count, 0);
    sql_run(b->w.t.app, "ALTER TABLE outbox_dest RENAME away TO paused");
    relay_run_ms(r, 2000);
    assert_int_equal(r->out->count, 1);
}

int main(void)
{
    return run_cases();
}
