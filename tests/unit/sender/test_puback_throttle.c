/* SPDX-License-Identifier: MIT */
/* ctest: full gate */
/*
 * Tests two refusals that need not be the message's fault: "quota exceeded" (0x97)
 * and "packet id in use" (0x91). The broker refuses either all messages, or always
 * the same ones. "Throttled" means refused with "quota exceeded".
 */
#include "sender/sender.h"

#include "poison.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { SLOW = 0x97, IN_USE = 0x91, DENIED = 0x87, HANG_UP = 0x100 };

/* Runs a broker for `tenths` tenths of a second.  It answers topics that begin with
 * "bad" with the reason code in `how`, and accepts the rest.  If `how` includes
 * HANG_UP, it disconnects after that answer. */
static void answer(struct relay *r, int tenths, int how)
{
    for (int i = 0; i < tenths; i++) {
        relay_run_ms(r, 100);
        for (size_t k = 0; k < r->out->count && r->out->in_flight > 0; k++) {
            int is_bad = is_unacked_on(&r->out->sent[k], "bad");

            if (!r->out->sent[k].is_settled)
                fake_settle(r->out, k, is_bad ? how & 0xff : 0);
            if (is_bad && (how & HANG_UP) != 0)
                fake_lose(r->out, POSTBAG_ELINK, 0);
            if (is_bad && how != SLOW)
                break; /* the connection ends before the other answers */
        }
        if (r->out->in_flight == 0)
            r->out->count = 0;
    }
}

/* Runs a broker that refuses every message with this reason. */
static void refuse_all(struct relay *r, int seconds, int reason)
{
    for (int i = 0; i < seconds; i++) {
        relay_run_ms(r, 1000);
        (void)fake_settle_all(r->out, reason);
        r->out->count = 0;
    }
}

static const char *error(struct bench *b)
{
    return sql_text(
        b->w.t.app, "SELECT error FROM outbox_held WHERE state = 'retry'");
}

/* The broker answers the topic "bad" with "quota exceeded", and accepts the rest.
 * The relay reads only a limited number of rows past an unsettled row, and the 400
 * later rows exceed that number. So they can all arrive only if the relay settles
 * "bad" by making it a held row. */
CASE(test_single_throttled_row_is_held_and_the_others_arrive)
{
    struct relay *r;

    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    relay_put_key(r, "bad", "k");
    relay_put_key(r, "next", "k");
    relay_put(r, "t", 400);
    answer(r, 35, SLOW);
    assert_string_equal(held_now(b), "bad retry 1, next behind 0");
    answer(r, 5 * 10, SLOW);
    assert_int_equal(delivered(b), 400);
    assert_string_equal(error(b), "refused: quota exceeded (0x97)");
}

CASE(test_throttled_row_dies_after_max_attempts_if_other_rows_are_accepted)
{
    struct relay *r;

    b->r.options.max_attempts = 3;
    r = bench_up(b);
    relay_put(r, "bad", 1);
    for (int i = 0; i < 60; i++) {
        relay_put(r, "t", 1);
        answer(r, 10, SLOW);
    }
    answer(r, 20, SLOW);
    assert_string_equal(held_now(b), "bad1 dead 3");
    assert_int_equal(delivered(b), 60);
}

/* The broker throttles the only two pending messages, so the send window shrinks to
 * one slot. Their retries must not keep later messages from using that slot. */
CASE(test_later_rows_arrive_although_all_older_rows_are_throttled)
{
    struct relay *r = bench_up(b);

    relay_put(r, "bad", 2);
    answer(r, 60 * 10, SLOW);
    assert_string_equal(held_now(b), "");
    assert_int_equal(r->sender->flow.allowed, 1);
    relay_put(r, "t", 10);
    answer(r, 30 * 10, SLOW);
    assert_int_equal(delivered(b), 10);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 2);
}

CASE(test_other_rows_arrive_if_every_second_row_is_throttled)
{
    struct relay *r;

    b->r.options.max_attempts = 3;
    r = bench_up(b);
    for (int i = 0; i < 300; i++) {
        relay_put(r, "bad", 1);
        relay_put(r, "t", 1);
    }
    answer(r, 2400 * 10, SLOW);
    /* The relay holds a throttled row only after the broker has accepted later
     * rows. So put five more rows, to get the last throttled row held. */
    relay_put(r, "u", 5);
    answer(r, 60 * 10, SLOW);
    assert_int_equal(delivered(b), 305);
}

CASE(test_other_rows_arrive_if_the_broker_throttles_one_row_and_hangs_up)
{
    struct relay *r;

    b->r.options.max_attempts = 3;
    r = bench_up(b);
    relay_put(r, "bad", 1);
    answer(r, 600 * 10, SLOW | HANG_UP);
    assert_string_equal(held_now(b), "");
    for (int i = 0; i < 200; i++) {
        relay_put(r, "t", 1);
        answer(r, 5 * 10, SLOW | HANG_UP);
    }
    answer(r, 300 * 10, SLOW | HANG_UP);
    assert_string_equal(held_now(b), "bad1 dead 3");
    assert_int_equal(delivered(b), 200);
}

CASE(test_row_that_always_gets_a_packet_id_conflict_does_not_block_others)
{
    struct relay *r;

    b->r.options.max_attempts = 3;
    r = bench_up(b);
    relay_put(r, "bad", 1);
    for (int i = 0; i < 200; i++) {
        relay_put(r, "t", 1);
        answer(r, 5 * 10, IN_USE);
    }
    assert_string_equal(held_now(b), "bad1 dead 3");
    answer(r, 300 * 10, IN_USE);
    assert_int_equal(delivered(b), 200);
}

/* While the broker answers every message with "quota exceeded", the relay counts no
 * attempts. The message "bad1" has only one attempt left after an earlier refusal,
 * so it would die if an attempt were counted. */
CASE(test_no_attempt_is_counted_while_the_broker_throttles_all_rows)
{
    struct relay *r;

    b->r.options.max_attempts = 2;
    r = bench_up(b);
    relay_put(r, "bad", 1);
    relay_put(r, "t", 5);
    answer(r, 5, DENIED);
    relay_put(r, "u", 10);
    refuse_all(r, SIZED(7200, 86400), SLOW);
    assert_string_equal(held_now(b), "bad1 retry 1");
    answer(r, 10 * 10, 0);
    assert_int_equal(delivered(b), 15);
    answer(r, 600 * 10, 0);
    assert_string_equal(held_now(b), "");
    assert_int_equal(delivered(b), 16);
}

/* Both messages are first refused as "not authorized", and become held.  After
 * that, the broker throttles every retry.  The relay counts attempts for only one
 * throttled message at a time, so the two die one after the other. */
CASE(test_throttled_held_rows_die_after_max_attempts)
{
    struct relay *r;

    b->r.options.max_attempts = 3;
    b->r.options.retry_cap_ms = 10000;
    r = bench_up(b);
    relay_put(r, "bad", 2);
    answer(r, 5, DENIED);
    assert_string_equal(held_now(b), "bad1 retry 1, bad2 retry 1");
    for (int i = 0; i < 120; i++) {
        relay_put(r, "t", 1);
        answer(r, 10, SLOW);
    }
    assert_string_equal(held_now(b), "bad1 dead 3, bad2 dead 3");
    answer(r, 20, SLOW);
    assert_int_equal(delivered(b), 120);
}

int main(void)
{
    return run_cases();
}
