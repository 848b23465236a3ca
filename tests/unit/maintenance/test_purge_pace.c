/* SPDX-License-Identifier: MIT */
/* After a backlog is delivered, its rows are purged at a limited rate (paced) as
 * long as the application keeps committing. */
#include "housekeeper_helpers.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { BACKLOG = 3000 };

static void commit_for_ms(struct relay *r, int ms, int puts_each_50_ms)
{
    for (; ms > 0; ms -= 50) {
        relay_put(r, "t", puts_each_50_ms);
        relay_run_ms(r, 50);
        if (r->out->in_flight == 0)
            r->out->count = 0; /* empty the mock's list of sent messages */
    }
}

/* Starts a relay and builds up a backlog.  Then lets the broker acknowledge all
 * messages. */
static struct relay *start_drain(struct bench *b)
{
    struct relay *r = start(b);

    commit_for_ms(r, BACKLOG / 100 * 50, 100);
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    return r;
}

CASE(test_purge_is_slow_until_the_application_stops_committing)
{
    commit_for_ms(start_drain(b), 2000, 1);
    assert_true(
        sql_get(b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0") >=
        BACKLOG);
    assert_in_range(sql_get(b->w.t.app, "SELECT min(seq) FROM outbox"),
        2 * PURGE_ROWS, 4 * PURGE_ROWS);
    relay_idle_ms(&b->r, 2500);
    assert_true(log_rows(b) <= PURGE_ROWS);
}

CASE(test_slowed_purge_still_deletes_faster_than_a_writer_puts)
{
    commit_for_ms(start_drain(b), 2500, 100);
    assert_true(log_rows(b) < 3 * PURGE_ROWS);
}

CASE(test_purge_is_not_slowed_when_space_is_short)
{
    struct relay *r = start_drain(b);

    b->w.sim.room.free_bytes = 4000000;
    commit_for_ms(r, 2000, 1);
    assert_true(log_rows(b) <= PURGE_ROWS);
}

/* A new relay purges at full speed the rows that the previous relay delivered.
 * Otherwise a relay that runs only briefly each time would never catch up, and
 * the log would keep growing. */
CASE(test_purge_is_not_slowed_for_rows_of_the_previous_relay)
{
    struct relay *r = start_drain(b);

    commit_for_ms(r, 2000, 1);
    relay_close(r);
    relay_init(r, &b->w);
    start(b)->out->auto_settle = 1;
    commit_for_ms(r, 200, 1);
    assert_true(log_rows(b) <= PURGE_ROWS);
}

int main(void)
{
    return run_cases();
}
