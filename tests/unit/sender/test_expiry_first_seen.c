/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/*
 * Tests the expiry of messages without a usable timestamp, such as those inserted
 * with plain SQL.
 *
 * The age of such a message counts from when a relay of its destination first saw
 * it. A restart of the relay does not reset the age. A reboot resets it, unless the
 * wall clock was set both before and after the reboot.
 */
#include <sqlite3.h>

#include "relay.h"
#include "sender/sender.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { SECOND = 1000, DAY = 86400 * SECOND };

static void put(struct bench *b, const char *topic, int ttl_ms)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms, created_ms)"
        " VALUES ('%s', 'xy', nullif(%d, 0), %lld)",
        topic, ttl_ms, (long long)b->w.sim.wall_ms);
}

static struct relay *start_offline(struct bench *b)
{
    b->r.out->auto_up = 0;
    relay_open(&b->r);
    relay_run_ms(&b->r, 100);
    return &b->r;
}

/* Kills the relay and starts a new one with the link down. */
static struct relay *restart_offline(struct bench *b)
{
    relay_kill(&b->r);
    relay_init(&b->r, &b->w);
    return start_offline(b);
}

static const char *lost(struct bench *b)
{
    return sql_text(b->w.t.app, "SELECT lo, hi, n, reason FROM outbox_lost");
}

static int64_t marks(struct bench *b)
{
    return sql_get(b->w.t.app, "SELECT count(*) FROM outbox_seen");
}

CASE(test_row_without_a_timestamp_expires_while_the_link_is_down)
{
    struct relay *r = start_offline(b);

    put(b, "a", 10 * SECOND);
    relay_run_ms(r, 9 * SECOND);
    assert_string_equal(lost(b), "");
    relay_run_ms(r, 6 * SECOND);
    assert_string_equal(lost(b), "1|1|1|ttl");
}

CASE(test_row_age_excludes_the_time_before_the_relay_first_saw_the_row)
{
    struct relay *r;

    put(b, "a", SECOND);
    sim_pass_ms(&b->w.sim, DAY);
    r = bench_up(b);
    relay_run_ms(r, SECOND);
    assert_string_equal(fake_topics(r->out, 0), "a");
}

/* Within one boot, a row's age ignores the wall clock, which may jump by years. */
CASE(test_wall_clock_jump_within_a_boot_does_not_expire_a_row)
{
    struct relay *r = start_offline(b);

    put(b, "a", 100 * SECOND);
    relay_run_ms(r, 10 * SECOND);
    b->w.sim.wall_ms += 300LL * DAY;
    relay_run_ms(r, 80 * SECOND);
    assert_string_equal(lost(b), "");
}

CASE(test_row_keeps_its_age_when_the_relay_restarts)
{
    struct relay *r = start_offline(b);

    put(b, "a", 60 * SECOND);
    relay_run_ms(r, 20 * SECOND);
    r = restart_offline(b);
    relay_run_ms(r, 20 * SECOND);
    r = restart_offline(b);
    relay_run_ms(r, 15 * SECOND);
    assert_string_equal(lost(b), "");
    relay_run_ms(r, 10 * SECOND);
    assert_string_equal(lost(b), "1|1|1|ttl");
}

static struct relay *in_another_boot(struct bench *b, int64_t off_ms)
{
    relay_kill(&b->r);
    b->w.sim.boot++;
    b->w.sim.mono_us = 1000;
    b->w.sim.wall_ms += off_ms;
    relay_init(&b->r, &b->w);
    return start_offline(b);
}

CASE(test_time_while_powered_off_counts_towards_the_ttl)
{
    struct relay *r = start_offline(b);

    put(b, "a", DAY / 24);
    put(b, "b", 2 * DAY);
    relay_run_ms(r, 20 * SECOND);
    r = in_another_boot(b, DAY);
    relay_run_ms(r, 5 * SECOND);
    assert_string_equal(lost(b), "1|1|1|ttl");
}

static void check_begins_anew(struct bench *b, struct relay *r)
{
    relay_run_ms(r, 40 * SECOND);
    assert_string_equal(lost(b), "");
    relay_run_ms(r, 30 * SECOND);
    assert_string_equal(lost(b), "1|1|1|ttl");
}

CASE(test_row_age_restarts_if_the_clock_was_unset_before_the_reboot)
{
    struct relay *r;

    b->w.sim.wall_ms = 5000;
    r = start_offline(b);
    put(b, "a", 60 * SECOND);
    relay_run_ms(r, 30 * SECOND);
    check_begins_anew(b, in_another_boot(b, 20000LL * DAY));
}

CASE(test_row_age_restarts_if_the_clock_is_unset_after_the_reboot)
{
    struct relay *r = start_offline(b);

    put(b, "a", 60 * SECOND);
    relay_run_ms(r, 30 * SECOND);
    check_begins_anew(b, in_another_boot(b, -b->w.sim.wall_ms));
}

/* The relay first sees the row while the wall clock is unset, and stores that wrong
 * time. When the clock is set in the same boot, the relay corrects the stored time.
 * The row's age is therefore still known after a reboot. */
CASE(test_row_age_survives_a_reboot_if_the_clock_was_set_after_the_put)
{
    struct relay *r;
    int64_t today = b->w.sim.wall_ms;

    b->w.sim.wall_ms = 5000;
    r = start_offline(b);
    put(b, "a", 60 * SECOND);
    relay_run_ms(r, 10 * SECOND);
    b->w.sim.wall_ms = today;
    put(b, "b", 0);
    relay_run_ms(r, 5 * SECOND);
    r = in_another_boot(b, DAY);
    relay_run_ms(r, 5 * SECOND);
    assert_string_equal(lost(b), "1|1|1|ttl");
}

/* The row was put in an earlier boot while the wall clock was unset, so its
 * timestamp is useless. Its age counts from when the relay first sees it. */
CASE(test_row_from_an_earlier_boot_expires_even_if_its_timestamp_is_unusable)
{
    struct relay *r;

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms, created_ms, boot, mono_ms)"
        " VALUES ('a', 'xy', 60000, 5000, zeroblob(16), 4000)");
    r = start_offline(b);
    check_begins_anew(b, r);
}

CASE(test_no_first_seen_time_is_stored_for_rows_sent_at_once)
{
    struct relay *r;

    b->r.out->auto_settle = 1;
    r = bench_up(b);
    for (int i = 0; i < 100; i++) {
        put(b, "a", 60 * SECOND);
        relay_run_ms(r, 200);
    }
    relay_run_ms(r, 10 * SECOND);
    assert_int_equal(marks(b), 0);
    assert_int_equal(r->out->count, 100);
}

CASE(test_no_first_seen_time_is_stored_for_rows_without_a_ttl)
{
    struct relay *r = start_offline(b);

    for (int i = 0; i < 20; i++) {
        put(b, "a", 0);
        relay_run_ms(r, SECOND);
    }
    assert_int_equal(marks(b), 0);
}

CASE(test_first_seen_times_are_stored_only_every_few_seconds)
{
    struct relay *r = start_offline(b);
    uint32_t commits = r->e.db.commits;

    put(b, "first", 0);
    for (int i = 0; i < 1000; i++) {
        put(b, "a", DAY);
        relay_run_ms(r, 100);
    }
    relay_run_ms(r, 10 * SECOND);
    assert_in_range(marks(b), 15, 21);
    assert_in_range(r->e.db.commits - commits, 15, 25);
    commits = r->e.db.commits;
    relay_run_ms(r, 200 * SECOND);
    assert_int_equal(r->e.db.commits, commits);
}

CASE(test_held_row_without_a_timestamp_expires)
{
    struct relay *r;

    b->r.out->auto_settle = 1;
    b->r.out->refuse_topic = "a";
    b->r.out->refuse_reason = 0x87;
    b->w.sim.random_byte = 0xff;
    b->r.options.retry_base_ms = 300000;
    b->r.options.retry_cap_ms = 300000;
    r = bench_up(b);
    put(b, "a", 30 * SECOND);
    relay_run_ms(r, 20 * SECOND);
    assert_string_equal(lost(b), "");
    relay_run_ms(r, 20 * SECOND);
    assert_string_equal(lost(b), "1|1|1|ttl");
}

/* Puts a message that the broker refuses permanently at the first attempt. */
static struct relay *dead_at_once(struct bench *b, int ttl_ms)
{
    struct relay *r;

    b->r.out->auto_settle = 1;
    b->r.out->refuse_topic = "a";
    b->r.out->refuse_reason = 0x99;
    r = bench_up(b);
    put(b, "a", ttl_ms);
    relay_run_ms(r, 20 * SECOND);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE state = 'dead'"),
        1);
    r->out->refuse_topic = NULL;
    return r;
}

static void requeue(struct bench *b)
{
    sql_run(b->w.t.app,
        "UPDATE outbox_held SET state = 'retry', attempts = 0, dead_ms = NULL,"
        " due_boot = NULL, due_ms = NULL");
}

CASE(test_requeued_row_is_dropped_if_its_ttl_passed_while_it_was_dead)
{
    struct relay *r = dead_at_once(b, 10 * SECOND);

    requeue(b);
    relay_run_ms(r, 5 * SECOND);
    assert_string_equal(fake_topics(r->out, 0), "a");
    assert_string_equal(lost(b), "1|1|1|ttl");
}

CASE(test_requeued_row_is_sent_if_its_ttl_has_not_passed)
{
    struct relay *r = dead_at_once(b, 60 * SECOND);

    requeue(b);
    relay_run_ms(r, 5 * SECOND);
    assert_string_equal(fake_topics(r->out, 0), "a a");
    assert_string_equal(lost(b), "");
}

CASE(test_dead_row_keeps_its_age_when_the_relay_restarts)
{
    struct relay *r;

    (void)dead_at_once(b, 30 * SECOND);
    r = restart_offline(b);
    relay_run_ms(r, 15 * SECOND);
    requeue(b);
    relay_run_ms(r, 5 * SECOND);
    assert_string_equal(lost(b), "1|1|1|ttl");
}

/* The table outbox_seen stores when the relay first saw a row.  The dead row needs
 * one entry there.  The 100 rows that are sent at once must add none. */
CASE(test_rows_sent_at_once_get_no_first_seen_time_even_if_a_dead_row_has_one)
{
    struct relay *r = dead_at_once(b, DAY);

    for (int i = 0; i < 100; i++) {
        put(b, "b", 60 * SECOND);
        relay_run_ms(r, 200);
    }
    relay_run_ms(r, 10 * SECOND);
    assert_int_equal(marks(b), 1);
    assert_int_equal(r->out->count, 101);
}

int main(void)
{
    return run_cases();
}
