/* SPDX-License-Identifier: MIT */
/*
 * Tests refusals that do not blame the message: "quota exceeded" (0x97) and
 * "packet id in use" (0x91), for all messages or always for the same one.
 */
#include "sender/sender.h"

#include "poison.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { SLOW = 0x97, IN_USE = 0x91, DENIED = 0x87, HANG_UP = 0x100 };

/*
 * Runs a broker that answers topics beginning with "bad" with the reason in
 * `how`.  With HANG_UP it then disconnects.
 */
static void answer(struct relay *r, int tenths, int how)
{
    for (int i = 0; i < tenths; i++) {
        relay_run_ms(r, 100);
        for (size_t k = 0; k < r->out->count && r->out->in_flight > 0; k++) {
            int is_bad = is_of(&r->out->sent[k], "bad");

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
static void turn_down(struct relay *r, int seconds, int reason)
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

/* There are more rows than the relay reads ahead. */
CASE(test_throttle_of_one_sets_it_aside_and_all_others_arrive)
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

CASE(test_throttle_of_one_is_an_attempt_while_others_flow)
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

/* With only bad messages pending, the window shrinks to one. */
CASE(test_throttle_of_all_pending_rows_lets_later_rows_go_first)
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

CASE(test_throttle_of_every_second_row_blocks_no_others)
{
    struct relay *r;

    b->r.options.max_attempts = 3;
    r = bench_up(b);
    for (int i = 0; i < 300; i++) {
        relay_put(r, "bad", 1);
        relay_put(r, "t", 1);
    }
    answer(r, 2400 * 10, SLOW);
    relay_put(r, "u", 5); /* the last bad message was alone */
    answer(r, 60 * 10, SLOW);
    assert_int_equal(delivered(b), 305);
}

CASE(test_throttle_and_hang_up_block_no_other_rows)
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

CASE(test_throttle_packet_id_in_use_of_one_row_blocks_no_others)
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

/* That includes a message held for another reason, with one attempt left. */
CASE(test_throttle_of_all_rows_for_a_day_counts_no_attempt)
{
    struct relay *r;

    b->r.options.max_attempts = 2;
    r = bench_up(b);
    relay_put(r, "bad", 1);
    relay_put(r, "t", 5);
    answer(r, 5, DENIED);
    relay_put(r, "u", 10);
    turn_down(r, SIZED(7200, 86400), SLOW);
    assert_string_equal(held_now(b), "bad1 retry 1");
    answer(r, 10 * 10, 0);
    assert_int_equal(delivered(b), 15);
    answer(r, 600 * 10, 0);
    assert_string_equal(held_now(b), "");
    assert_int_equal(delivered(b), 16);
}

/*
 * Both messages are already held for another reason.  The relay tracks the
 * second after the first.
 */
CASE(test_throttle_of_held_rows_counts_towards_max_attempts)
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
