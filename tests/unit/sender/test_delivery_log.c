/* SPDX-License-Identifier: MIT */
/* Tests that attempts are counted by outcome, timed and logged. */
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static struct postbag_stats stats(struct relay *r)
{
    struct postbag_stats s;

    postbag__meter_read(&r->e.shared.meter, &s);
    return s;
}

CASE(test_each_attempt_is_counted_under_one_outcome)
{
    static const int reasons[] = {0, 0x87, 0x99, 0x97, 0x80};
    struct relay *r = bench_up(b);
    struct postbag_stats s;

    relay_put(r, "t", 7);
    relay_step(r);
    for (size_t i = 0; i < COUNT(reasons); i++)
        fake_settle(r->out, i, reasons[i]);
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_step(r);
    s = stats(r);
    assert_int_equal(s.sent, 7);
    assert_int_equal(s.delivered, 1);
    assert_int_equal(s.refused_denied, 1);
    assert_int_equal(s.refused_invalid, 1);
    assert_int_equal(s.refused_throttled, 1);
    assert_int_equal(s.refused_other, 1);
    assert_int_equal(s.unanswered, 2);
    assert_int_equal(s.dead_refused, 1);
    assert_null(strstr(r->log, "event=attempt"));
}

CASE(test_unsendable_row_is_dead_without_an_attempt)
{
    struct relay *r = bench_up(b);

    r->out->send_err = POSTBAG_EINVAL;
    relay_put(r, "t", 1);
    relay_step(r);
    assert_int_equal(stats(r).sent, 0);
    assert_int_equal(stats(r).dead_unsendable, 1);
}

CASE(test_latency_is_measured_from_the_put)
{
    struct relay *r = bench_up(b);

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, created_ms) VALUES ('t', '', %lld)",
        (long long)b->w.sim.wall_ms - 4000);
    relay_step(r);
    sim_pass_ms(&b->w.sim, 70);
    b->w.sim.wall_ms += 86400000; /* the clock is set forward */
    fake_settle(r->out, 0, 0);
    relay_step(r);
    assert_int_equal(stats(r).put_to_puback.sum_ms, 4070);
}

CASE(test_option_log_attempts_logs_each_attempt)
{
    struct relay *r;

    b->r.options.log_attempts = 1;
    r = bench_up(b);
    relay_put(r, "t", 1);
    relay_step(r);
    sim_pass_ms(&b->w.sim, 7);
    fake_settle(r->out, 0, 0x87);
    relay_run_ms(r, 5000);
    assert_has(r->log, "event=attempt seq=1 id=");
    assert_has(r->log, r->out->sent[0].id);
    assert_has(r->log,
        " attempt=1 outcome=refused reason=0x87 took_ms=7 traceparent=-");
    fake_lose(r->out, POSTBAG_ELINK, 0);
    r->out->auto_settle = 1;
    relay_run_ms(r, 5000);
    assert_has(r->log, " attempt=2 outcome=unanswered ");
    assert_has(r->log, " attempt=2 outcome=delivered ");
}

int main(void)
{
    return run_cases();
}
