/* SPDX-License-Identifier: MIT */
/*
 * Tests the order within a key when a message is refused or requeued, and that
 * the ledger balances: every message ends up delivered or dead.
 */
#include <sqlite3.h>
#include <stdlib.h>

#include "bench_admin.h"
#include "sender/sender.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { REFUSED = 0x80, TOO_LARGE = 0x95 };

static const char *held(struct bench *b)
{
    return sql_text(
        b->w.t.app, "SELECT topic, state FROM outbox_held ORDER BY seq");
}

static void put_keys(struct relay *r, const char *const topics[])
{
    for (size_t i = 0; topics[i] != NULL; i++)
        relay_put_key(r, topics[i], topics[i][0] == 'a' ? "a" : "b");
}

/* Puts a1, a2, b1 and a3, whose keys are their first letters.  The broker refuses
 * a1 with `reason` and accepts the other messages. */
static struct relay *holding(struct bench *b, int reason)
{
    static const char *const topics[] = {"a1", "a2", "b1", "a3", NULL};
    struct relay *r;

    b->r.out->refuse_topic = "a1";
    b->r.out->refuse_reason = reason;
    b->r.out->auto_settle = 1;
    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    put_keys(r, topics);
    relay_run_ms(r, 100);
    return r;
}

/* ---- behind a held message ---- */

CASE(test_rows_behind_a_held_row_wait_and_are_sent_in_order)
{
    struct relay *r = holding(b, REFUSED);

    assert_string_equal(fake_topics(r->out, 0), "a1 b1");
    assert_string_equal(held(b), "a1|retry a2|behind a3|behind");
    relay_put_key(r, "a4", "a");
    relay_put_key(r, "b2", "b");
    relay_run_ms(r, 100);
    assert_string_equal(fake_topics(r->out, 2), "b2");
    r->out->refuse_topic = NULL;
    relay_run_ms(r, 5000);
    assert_string_equal(fake_topics(r->out, 3), "a1 a2 a3 a4");
    assert_string_equal(held(b), "");
    relay_put_key(r, "a5", "a");
    relay_run_ms(r, 100);
    assert_string_equal(fake_topics(r->out, 7), "a5");
}

CASE(test_only_one_held_row_of_a_key_is_in_flight)
{
    struct relay *r = holding(b, REFUSED);

    r->out->auto_settle = 0;
    relay_run_ms(r, 2000);
    assert_string_equal(fake_topics(r->out, 2), "a1");
    relay_run_ms(r, 10000);
    assert_int_equal(r->out->in_flight, 1);
    fake_settle(r->out, 2, 0);
    relay_run_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 3), "a2");
    assert_int_equal(r->out->in_flight, 1);
}

CASE(test_dead_message_does_not_block_its_key)
{
    struct relay *r = holding(b, TOO_LARGE);

    relay_run_ms(r, 5000);
    assert_string_equal(held(b), "a1|dead");
    assert_string_equal(fake_topics(r->out, 0), "a1 b1 a2 a3");
}

CASE(test_held_message_that_becomes_dead_unblocks_its_key)
{
    struct relay *r = holding(b, REFUSED);

    r->out->refuse_reason = TOO_LARGE;
    relay_run_ms(r, 5000);
    assert_string_equal(held(b), "a1|dead");
    assert_string_equal(fake_topics(r->out, 0), "a1 b1 a1 a2 a3");
}

CASE(test_key_keeps_its_order_if_its_second_message_is_refused_too)
{
    struct relay *r = holding(b, REFUSED);

    r->out->refuse_topic = "a2";
    relay_run_ms(r, 1500);
    assert_string_equal(held(b), "a2|retry a3|behind");
    r->out->refuse_topic = NULL;
    relay_run_ms(r, 5000);
    assert_string_equal(held(b), "");
    assert_string_equal(fake_topics(r->out, 0), "a1 b1 a1 a2 a2 a3");
}

CASE(test_held_message_does_not_block_its_key_in_another_lane)
{
    struct relay *r = holding(b, REFUSED);

    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, key, priority)"
                        " VALUES ('alarm', '', 'a', 2)");
    relay_run_ms(r, 100);
    assert_string_equal(fake_topics(r->out, 2), "alarm");
}

CASE(test_order_of_held_messages_survives_a_restart)
{
    struct relay *r = holding(b, REFUSED);

    relay_kill(r);
    relay_init(r, &b->w);
    r->out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 10000);
    /* b1 is sent again, because the relay was killed before it saved b1's
     * PUBACK. */
    assert_string_equal(fake_topics(r->out, 0), "b1 a1 a2 a3");
    assert_string_equal(held(b), "");
}

/*
 * This test makes a row wait for an older row that was accepted once before:
 *
 * - a1 and a2 share a key. The broker accepts a1 but refuses a2, so a2 is held.
 * - An older message is still in flight, so the cursor stays before a1.
 * - The relay is killed, and the next relay resends a1.
 * - This time the broker refuses a1, so a2 must wait for a1.
 */
CASE(test_held_row_waits_for_an_older_row_of_its_key_refused_after_a_crash)
{
    struct relay *r = bench_up(b);

    relay_put(r, "plain", 1);
    relay_put_key(r, "a1", "a");
    relay_put_key(r, "a2", "a");
    relay_run_ms(r, 100);
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 100);
    fake_settle(r->out, 2, REFUSED);
    relay_run_ms(r, 100);
    assert_string_equal(held(b), "a2|retry");
    relay_kill(r);
    relay_init(r, &b->w);
    r = bench_up(b);
    relay_run_ms(r, 100);
    fake_settle(r->out, 1, REFUSED);
    relay_run_ms(r, 100);
    assert_string_equal(held(b), "a1|retry a2|behind");
    r->out->auto_settle = 1;
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 10000);
    assert_string_equal(fake_topics(r->out, 0), "plain1 a1 a1 a2");
    assert_string_equal(held(b), "");
}

CASE(test_held_row_of_an_earlier_boot_is_due_at_once)
{
    struct relay *r = holding(b, REFUSED);

    sql_run(b->w.t.app, "UPDATE outbox_held SET due_ms = due_ms + 60000");
    relay_close(r);
    relay_init(r, &b->w);
    r->out->auto_settle = 1;
    relay_open(r);
    relay_run_ms(r, 5000);
    assert_int_equal(r->out->count, 0);
    relay_close(r);
    b->w.sim.boot = 2;
    relay_init(r, &b->w);
    r->out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 100);
    assert_string_equal(fake_topics(r->out, 0), "a1 a2 a3");
}

/* The monotonic clock restarts, as in a container with a new time namespace. */
CASE(test_held_row_is_due_after_a_monotonic_clock_reset)
{
    struct relay *r;

    b->w.sim.mono_us = INT64_C(1000000) * 86400;
    r = holding(b, REFUSED);
    relay_close(r);
    b->w.sim.mono_us = 1000000;
    relay_init(r, &b->w);
    r->out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 100);
    assert_string_equal(fake_topics(r->out, 0), "a1 a2 a3");
}

/* ---- operators ---- */

CASE(test_requeued_message_is_sent_with_its_original_id)
{
    struct relay *r = holding(b, TOO_LARGE);
    struct postbag_admin *a = open_admin(b);
    int64_t count = 0;

    r->out->refuse_topic = NULL;
    relay_run_ms(r, 5000);
    assert_string_equal(fake_topics(r->out, 0), "a1 b1 a2 a3");
    assert_ok(postbag_admin_requeue(a, NULL, 0, NULL, &count));
    assert_int_equal(count, 1);
    relay_run_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 4), "a1");
    assert_string_equal(r->out->sent[4].id, r->out->sent[0].id);
    assert_string_equal(held(b), "");
    postbag_admin_close(a);
}

CASE(test_requeued_messages_of_a_key_are_sent_in_order)
{
    static const char *const topics[] = {"a1", "a2", "a3", NULL};
    struct relay *r = bench_up(b);
    struct postbag_admin *a = open_admin(b);

    r->out->auto_settle = 1;
    r->out->reason = TOO_LARGE;
    put_keys(r, topics);
    relay_run_ms(r, 1000);
    assert_string_equal(held(b), "a1|dead a2|dead a3|dead");
    r->out->reason = 0;
    assert_ok(postbag_admin_requeue(a, NULL, 0, NULL, NULL));
    relay_run_ms(r, 3000);
    assert_string_equal(fake_topics(r->out, 3), "a1 a2 a3");
    assert_int_equal(r->out->in_flight, 0);
    postbag_admin_close(a);
}

CASE(test_refused_row_waits_for_an_older_requeued_row_of_its_key)
{
    struct relay *r = holding(b, TOO_LARGE);
    struct postbag_admin *a = open_admin(b);

    relay_run_ms(r, 5000);
    r->out->auto_settle = 0;
    relay_put_key(r, "a4", "a");
    relay_run_ms(r, 100);
    assert_ok(postbag_admin_requeue(a, NULL, 1, NULL, NULL));
    fake_settle(r->out, 4, REFUSED);
    relay_run_ms(r, 1000);
    assert_string_equal(held(b), "a1|retry a4|behind");
    assert_int_equal(sql_get(b->w.t.app, "SELECT attempts FROM outbox_held"
                                         " WHERE topic = 'a4'"),
        1);
    fake_settle(r->out, 5, 0);
    relay_run_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 4), "a4 a1 a4");
    postbag_admin_close(a);
}

CASE(test_key_continues_in_order_after_its_first_row_is_discarded)
{
    struct relay *r = holding(b, REFUSED);
    struct postbag_admin *a = open_admin(b);

    relay_run_ms(r, 1500); /* wait until the cursor has been saved */
    assert_string_equal(fake_topics(r->out, 2), "a1");
    assert_ok(postbag_admin_discard(a, NULL, 1, NULL));
    relay_put_key(r, "a4", "a");
    relay_run_ms(r, 5000);
    assert_string_equal(fake_topics(r->out, 3), "a2 a3 a4");
    assert_string_equal(held(b), "");
    postbag_admin_close(a);
}

CASE(test_held_row_that_is_deleted_in_flight_causes_no_error)
{
    struct relay *r = holding(b, REFUSED);

    r->out->auto_settle = 0;
    relay_run_ms(r, 1500);
    assert_string_equal(fake_topics(r->out, 2), "a1");
    sql_run(b->w.t.app, "DELETE FROM outbox_held WHERE topic = 'a1'");
    fake_settle(r->out, 2, REFUSED);
    relay_run_ms(r, 1000);
    assert_int_equal(r->errors, 0);
    assert_int_equal(postbag__sender_status(r->sender).in_flight, 0);
}

/* ---- the ledger ---- */

static unsigned draw(unsigned *random, unsigned below)
{
    *random = *random * 1664525u + 1013904223u;
    return (*random >> 16) % below;
}

/* Answers a random half of the messages in flight with random PUBACK reason codes,
 * and sometimes drops the link. */
static void answer_at_random(struct relay *r, unsigned *random)
{
    static const int reasons[] = {0, 0, 0, 0, REFUSED, TOO_LARGE, 0x97, 0x10};

    for (size_t i = 0; i < r->out->count; i++)
        if (!r->out->sent[i].is_settled && draw(random, 2))
            fake_settle(r->out, i, reasons[draw(random, COUNT(reasons))]);
    if (draw(random, 20) == 0 && r->out->is_up)
        fake_lose(r->out, POSTBAG_ELINK, 0);
}

static void check_ledger(struct bench *b)
{
    struct postbag_admin *a = open_admin(b);
    struct postbag_status s = {.struct_size = sizeof(s)};

    assert_ok(postbag_admin_status(a, NULL, &s));
    assert_int_equal(s.ledger_gap, 0);
    postbag_admin_close(a);
}

CASE(test_ledger_balances_after_random_broker_answers)
{
    struct relay *r;
    unsigned random = 7;

    b->r.options.max_attempts = 3;
    b->r.options.reconnect_cap_ms = 2000;
    b->r.window = 8;
    r = bench_up(b);
    for (int i = 0; i < 400; i++) {
        char topic[20];

        (void)snprintf(topic, sizeof(topic), "t%d", i);
        relay_put_key(r, topic, (const char *[]){"a", "b", "c"}[i % 3]);
        relay_run_ms(r, 1 + draw(&random, 50));
        answer_at_random(r, &random);
        if (i % 10 == 0)
            check_ledger(b);
    }
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 600 * 1000);
    check_ledger(b);
    assert_int_equal(r->errors, 0);
    assert_int_equal(
        sql_get(b->w.t.app,
            "SELECT count(*) FROM outbox_held WHERE state <> 'dead'"),
        0);
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT delivered + (SELECT count(*) FROM outbox_held)"
                         " FROM outbox_cursor WHERE lane = 0"),
        400);
}

int main(void)
{
    return run_cases();
}
