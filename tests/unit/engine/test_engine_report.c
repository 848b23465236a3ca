/* SPDX-License-Identifier: MIT */
/* Tests what postbag_stats reports about the link, the lease and commands. */
#include "base/rfc3339.h"
#include "engine_fixture.h"
#include "postbag/stats.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

static struct postbag_stats stats(struct engine_fixture *d)
{
    struct postbag_stats s = {.struct_size = sizeof(s)};

    assert_ok(postbag_stats(d->p, &s));
    return s;
}

CASE(test_lost_connections_are_counted_by_reason)
{
    d->c.reconnect_cap_ms = 1000;
    open_engine(d);
    for (int i = 0; i < 5; i++) {
        step_ms(d, 2000);
        fake_lose(d->out, i < 3 ? POSTBAG_ELINK : POSTBAG_EREFUSED, 0x8b);
    }
    d->out->auto_up = 0;
    step_ms(d, 15000);
    assert_int_equal(stats(d).connects, 5);
    assert_int_equal(stats(d).lost_network, 3);
    assert_int_equal(stats(d).lost_refused, 2);
    assert_int_equal(stats(d).lost_timeout, 1);
    assert_int_equal(stats(d).connected, 0);
    assert_int_equal(stats(d).since_s, 70);
    assert_int_equal(stats(d).takeovers, 0);
}

CASE(test_taking_the_lease_of_a_dead_relay_counts_as_a_takeover)
{
    sql_run(d->t.app, "UPDATE outbox_dest SET owner = randomblob(16),"
                      " boot = randomblob(16), lease_until = 1");
    open_engine(d);
    step_ms(d, 1000);
    assert_int_equal(stats(d).takeovers, 1);
    assert_int_equal(stats(d).takeover_s, 60);
}

/* Delivers a command, and handles it 30 ms later. */
static void command(struct engine_fixture *d, const char *id, const char *sent)
{
    const struct postbag_property p[] = {{"id", id}, {"time", sent}};
    const struct postbag_frame f = {
        .topic = "cmd/a", .properties = p, .property_count = 2};
    int did;

    assert_ok(
        d->in->up->arrived(d->in->up->ctx, d->in->connect.generation, &f));
    sim_pass_ms(&d->sim, 30);
    assert_ok(postbag_work(d->p, &did));
}

CASE(test_command_latency_ignores_implausible_send_times)
{
    char sent[RFC3339_SIZE];
    struct postbag_stats s;

    add_inbound(d);
    open_with_commands(d);
    step_ms(d, 1000);
    postbag__rfc3339(d->sim.wall_ms - 500, sent);
    command(d, "1", sent);
    command(d, "1", sent);
    command(d, "2", "1970-01-01T00:01:00Z");
    command(d, "3", "2099-01-01T00:00:00Z");
    command(d, "4", "2461000");
    step_ms(d, 1);
    s = stats(d);
    assert_int_equal(s.accepted, 4);
    assert_int_equal(s.duplicates, 1);
    assert_int_equal(s.command_received_to_done.sum_ms, 4 * 30);
    assert_int_equal(s.command_sent_to_done.sum_ms, 530);
    assert_int_equal(s.command_sent_to_done.buckets[0], 0);
}

CASE(test_postbag_stats_writes_nothing_beyond_the_given_struct_size)
{
    struct postbag_stats s = {.sent = 7, .nacks = 7};

    open_engine(d);
    assert_int_equal(postbag_stats(NULL, &s), POSTBAG_EINVAL);
    assert_int_equal(postbag_stats(d->p, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_stats(d->p, &s), POSTBAG_EVERSION);
    s.struct_size = offsetof(struct postbag_stats, nacks);
    assert_ok(postbag_stats(d->p, &s));
    assert_int_equal(s.sent, 0);
    assert_int_equal(s.nacks, 7);
}

int main(void)
{
    return run_cases();
}
