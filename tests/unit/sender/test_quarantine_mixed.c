/* SPDX-License-Identifier: MIT */
/* ctest: full gate */
/*
 * Tests several kinds of poison message together. A poison message is one that the
 * broker never accepts. One kind causes a disconnect, one is never answered, and
 * one exceeds a quota. The relay must detect each of them, and must deliver the
 * good messages.
 */
#include "sender/sender.h"

#include "poison.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static void put(struct relay *r, const char *topic, const char *key, int lane)
{
    sql_run(r->world->t.app,
        "INSERT INTO outbox(topic, payload, key, priority)"
        " VALUES ('%s', 'x', nullif('%s', ''), %d)",
        topic, key, lane);
}

/* Answers send number i as its topic says: "close" and "quota" disconnect, "silent"
 * gets no answer, and "bad" is refused.  Returns 0 after a disconnect. */
static int answer(struct relay *r, size_t i)
{
    const struct fake_sent *sent = &r->out->sent[i];

    if (is_unacked_on(sent, "close")) {
        fake_lose(r->out, POSTBAG_ELINK, 0);
        return 0;
    }
    if (is_unacked_on(sent, "quota")) {
        fake_lose(r->out, POSTBAG_EREFUSED, 0x97);
        return 0;
    }
    if (!is_unacked_on(sent, "silent"))
        fake_settle(r->out, i, is_unacked_on(sent, "bad") ? 0x80 : 0);
    return 1;
}

static void serve_tenth(struct relay *r)
{
    int is_there = 1;

    relay_run_ms(r, 100);
    for (size_t k = 0; k < r->out->count && is_there; k++)
        if (!r->out->sent[k].is_settled)
            is_there = answer(r, k);
}

/* Puts a good message and runs the broker for one second. */
static void serve_all(struct relay *r)
{
    relay_put(r, "good", 1);
    for (int i = 0; i < 10; i++)
        serve_tenth(r);
}

static struct relay *up(struct bench *b)
{
    b->r.options.max_attempts = 3;
    b->r.options.ack_timeout_ms = 2000;
    b->r.options.reconnect_base_ms = 50;
    b->r.options.reconnect_cap_ms = 300;
    b->r.options.retry_base_ms = 50;
    b->r.options.retry_cap_ms = 300;
    b->r.options.stable_ms = 300;
    return bench_up(b);
}

static void serve_for(struct relay *r, int seconds)
{
    for (int i = 0; i < seconds; i++)
        serve_all(r);
}

/*
 * Counts how often a good message was sent before an older message of its key.
 */
static int out_of_order(const struct fake_transport *out)
{
    int count = 0;

    for (size_t i = 0; i < out->count; i++)
        for (size_t k = i + 1; k < out->count; k++)
            count += strcmp(out->sent[i].topic, "good") == 0 &&
                     strcmp(out->sent[i].key, out->sent[k].key) == 0 &&
                     out->sent[i].key[0] != 0 &&
                     out->sent[k].seq < out->sent[i].seq;
    return count;
}

/* The message "close" has the same key as "bad", so it is held until "bad" is dead.
 * From then on, two messages take turns at ending the connection: "close", which is
 * held, and "silent", which is still pending. */
CASE(test_two_messages_that_end_the_connection_in_turn_both_become_dead)
{
    struct relay *r = up(b);

    put(r, "bad", "c", 0);
    put(r, "close", "c", 0);
    put(r, "silent", "a", 0);
    serve_for(r, 60);
    assert_ok(postbag__sender_save(r->sender, b->w.sim.mono_us, 1));
    assert_string_equal(held_now(b), "bad dead 3, close dead 1, silent dead 1");
    assert_int_equal(delivered(b), 60);
}

CASE(test_poison_messages_in_three_lanes_die_and_keys_stay_in_order)
{
    static const char *const kinds[] = {"bad", "close", "silent", "close"};
    static const char *const keys[] = {"a", "b", "c"};
    struct relay *r = up(b);

    for (int i = 0; i < 12; i++) {
        put(r, kinds[i % 4], keys[i % 3], i % 3);
        put(r, "good", keys[i % 3], i % 3);
    }
    serve_for(r, 200);
    assert_ok(postbag__sender_save(r->sender, b->w.sim.mono_us, 1));
    assert_int_equal(delivered(b), 12 + 200);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                            " WHERE state = 'dead' AND topic <> 'good'"),
        12);
    assert_int_equal(out_of_order(r->out), 0);
}

/* The test simulates 20 minutes, because the relay waits for minutes after each
 * disconnect with "quota exceeded". */
CASE(test_all_poison_messages_die_even_if_one_exceeds_a_quota)
{
    struct relay *r = up(b);

    put(r, "bad", "c", 0);
    put(r, "quota", "c", 0);
    put(r, "silent", "a", 0);
    put(r, "close", "b", 0);
    put(r, "good", "b", 0);
    serve_for(r, 1200);
    assert_string_equal(
        held_now(b), "bad dead 3, quota dead 3, silent dead 1, close dead 1");
    assert_int_equal(delivered(b), 1201);
}

/*
 * At each reconnect, a new urgent message is waiting and is sent first. So every
 * connection gets a PUBACK before the bulk message "close" ends it.
 */
CASE(test_bulk_row_that_causes_disconnects_dies_even_while_alarms_arrive)
{
    struct relay *r = up(b);

    put(r, "close", "", 0);
    put(r, "last", "", 0);
    put(r, "last", "", 0);
    for (int i = 0; i < 300; i++) {
        if (!r->out->is_up)
            put(r, "good", "", 3);
        serve_tenth(r);
    }
    assert_string_equal(held_now(b), "close dead 1");
    assert_int_equal(suspicion_isolates(&r->sender->retry.poison.suspicion), 0);
    assert_int_equal(fake_count(r->out, "close"), 3 + 3 + 1);
}

/* A suspect is retried only when nothing else is in flight. But a message that the
 * broker never answers stays in flight. Such messages must not delay the suspect's
 * retry for ever. */
CASE(test_suspect_is_retried_even_while_other_rows_get_no_puback)
{
    struct relay *r;

    b->r.out->link.receive_max = 2;
    r = up(b);
    put(r, "close", "a", 1);
    put(r, "silent", "c", 1);
    put(r, "silent", "b", 1);
    put(r, "silent", "c", 1);
    for (int i = 0; i < 200; i++) {
        if (i % 10 == 0)
            put(r, "good", "", 3);
        for (int k = 0; k < 10; k++)
            serve_tenth(r);
    }
    assert_string_equal(held_now(b),
        "close dead 1, silent dead 1, silent dead 1, silent dead 1");
    assert_int_equal(delivered(b), 20);
}

/*
 * Disconnects alternate with refusals.  Each refusal is an answer, so it resets
 * the row's count of disconnects.
 */
CASE(test_refusal_resets_the_disconnect_count_of_its_row)
{
    struct relay *r;

    b->r.options.retry_cap_ms = 1000;
    b->r.options.reconnect_cap_ms = 300;
    r = bench_up(b);
    relay_put(r, "t", 1);
    for (int i = 0; i < 9; i++) {
        while (r->out->in_flight == 0)
            relay_run_ms(r, 100);
        if (i % 2 == 0)
            fake_lose(r->out, POSTBAG_ELINK, 0);
        else
            (void)fake_settle_all(r->out, 0x80);
        relay_run_ms(r, 100);
    }
    assert_string_equal(held_now(b), "t1 retry 4");
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE error LIKE 'refused%%'"),
        1);
}

int main(void)
{
    return run_cases();
}
