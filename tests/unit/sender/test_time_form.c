/* SPDX-License-Identifier: MIT */
/* Tests when the relay takes a created_ms for seconds. */
#include "acl_broker.h"

#define WARNING "created_ms must be in milliseconds since 1970"

/* This is a time of 2027 in seconds, or the 21st day of an unset clock in ms. */
static const int64_t given = 1800000000;

static int sends;

static void count_send(void *ctx, const struct fake_sent *s)
{
    (void)ctx, (void)s;
    sends++;
}

static void deliver(struct bench *b, int64_t wall_ms)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, created_ms) VALUES ('t', 'x', "
        "%lld)",
        (long long)given);
    b->w.sim.wall_ms = wall_ms;
    sends = 0;
    b->r.out->on_send = count_send;
    relay_open(&b->r);
    run_seconds(b, 5);
    assert_int_equal(sends, 1);
}

CASE(test_seconds_cause_a_warning)
{
    deliver(b, given * 1000);
    assert_has(b->r.log, WARNING);
}

CASE(test_time_of_a_clock_that_is_unset_causes_no_warning)
{
    deliver(b, given + 1000);
    assert_null(strstr(b->r.log, WARNING));
}

CASE(test_time_of_a_clock_that_was_set_late_causes_no_warning)
{
    sim_pass_ms(&b->w.sim, given + 1000);
    deliver(b, given * 1000);
    assert_null(strstr(b->r.log, WARNING));
}

int main(void)
{
    return run_cases();
}
