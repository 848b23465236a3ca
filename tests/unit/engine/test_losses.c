/* SPDX-License-Identifier: MIT */
/* Tests the stored counts of lost messages, the alarm that a loss raises, and how
 * the health message reports both. */
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

#define ALARM "\"forward_lost\":\"CRITICAL\""

enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS };

static struct relay *up(struct bench *b)
{
    b->r.options.health_topic = "h";
    b->r.options.health_interval_s = 3600;
    b->r.options.poll_ms = 60000;
    b->r.out->auto_settle = 1;
    relay_run_ms(bench_up(b), 1);
    return &b->r;
}

static const char *health(const struct relay *r)
{
    return r->e.outbound.health.text;
}

static void lose(struct relay *r)
{
    (void)postbag__meter_count(
        &r->e.shared.meter.forward_lost, r->world->sim.mono_us);
    relay_step(r);
}

static void power_cycle(struct bench *b, int64_t wall_ms)
{
    relay_kill(&b->r);
    b->w.sim.boot++;
    b->w.sim.mono_us = 5000000;
    b->w.sim.wall_ms = wall_ms;
    relay_init(&b->r, &b->w);
    (void)up(b);
}

static void pass(struct relay *r, int64_t ms)
{
    sim_pass_ms(&r->world->sim, ms);
    relay_run_ms(r, 6000);
}

CASE(test_loss_alarm_survives_a_reboot_and_ends_after_a_day)
{
    struct relay *r = up(b);
    uint32_t commits;

    lose(r);
    power_cycle(b, b->w.sim.wall_ms + 20 * (int64_t)HOUR_MS);
    assert_has(health(r), ALARM);
    b->w.sim.wall_ms += 1000 * (int64_t)HOUR_MS;
    pass(r, 4 * HOUR_MS - MINUTE_MS);
    assert_has(health(r), ALARM);
    b->w.sim.wall_ms = 0;
    pass(r, MINUTE_MS);
    assert_has(health(r), "\"dropped\":0,\"losses\":{\"forward_lost\":1}}");
    pass(r, HOUR_MS);
    commits = r->e.db.commits;
    pass(r, 9 * (int64_t)HOUR_MS);
    assert_int_equal(r->e.db.commits, commits);
    power_cycle(b, 0);
    assert_null(strstr(health(r), ALARM));
}

CASE(test_loss_alarm_expires_even_on_a_device_that_reboots_without_a_clock)
{
    struct relay *r = up(b);
    int hours = 0;

    lose(r);
    do {
        for (int i = 0; i < 6; i++)
            pass(r, HOUR_MS / 3);
        hours += 2;
        power_cycle(b, 0);
    } while (strstr(health(r), ALARM) != NULL && hours < 50);
    assert_in_range(hours, 24, 48);
}

CASE(test_loss_counts_are_saved_in_batches_and_at_a_stop)
{
    struct relay *r = up(b);
    uint32_t commits = r->e.db.commits;

    for (int i = 0; i < 600; i++) {
        sim_pass_ms(&b->w.sim, 1000);
        lose(r);
    }
    assert_in_range(r->e.db.commits - commits, 9, 20);
    relay_close(r);
    relay_init(r, &b->w);
    assert_has(health(up(b)), "\"losses\":{\"forward_lost\":600}");
}

CASE(test_malformed_stored_loss_counts_are_replaced)
{
    struct relay *r = up(b);

    sql_run(
        b->w.t.app, "INSERT INTO outbox_meta VALUES ('losses/main', '[1,')");
    lose(r);
    power_cycle(b, 0);
    assert_has(health(r), "\"losses\":{\"forward_lost\":1}");
}

CASE(test_health_message_is_sent_early_when_a_new_problem_appears)
{
    struct relay *r = up(b);

    b->w.sim.room.free_bytes = 1000;
    pass(r, MINUTE_MS);
    assert_int_equal(fake_count(r->out, "h"), 2);
    assert_has(health(r), "\"pressure\":\"CRITICAL\"");
}

CASE(test_idle_relay_rewrites_its_state_file_only_if_run_dir_is_in_ram)
{
    unsigned *writes = &b->w.sim.calls[SIM_REPLACE_FILE];

    for (int is_in_ram = 0; is_in_ram < 2; is_in_ram++) {
        if (is_in_ram) {
            relay_close(&b->r);
            relay_init(&b->r, &b->w);
        }
        b->w.sim.room.is_in_ram = is_in_ram;
        b->r.options.run_dir = b->w.t.folder;
        relay_run_ms(bench_up(b), MINUTE_MS);
        *writes = 0;
        relay_idle_ms(&b->r, MINUTE_MS);
        assert_int_equal(*writes, is_in_ram ? 6 : 0);
    }
}

int main(void)
{
    return run_cases();
}
