/* SPDX-License-Identifier: MIT */
/* ctest: quick gate asan */
/*
 * Tests suspects when all messages have the same key. The broker never answers the
 * first message, and the others must wait behind it. So the relay cannot send
 * another message to find out whether the connection works.
 */
#include "bench_admin.h"
#include "poison.h"
#include "sender/sender.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* Discards a message as an operator does, while the relay runs. */
static void discard(struct bench *b, int64_t seq)
{
    struct postbag_admin *a = open_admin(b);

    assert_ok(postbag_admin_discard(a, NULL, seq, NULL));
    postbag_admin_close(a);
}

/* The relay must hold the unanswered message, even though no message of another key
 * is waiting.  An operator can then discard the held message, and the later
 * messages of its key are delivered. */
CASE(test_unanswered_first_message_is_held_and_can_be_discarded)
{
    struct relay *r = bench_up(b);

    relay_put_key(r, "bad", "k");
    relay_put_key(r, "next", "k");
    relay_put_key(r, "last", "k");
    for (int i = 0; i < 150 && held_now(b)[0] == 0; i++)
        ack_all_but_bad(r, 10);
    ack_all_but_bad(r, 300 * 10);
    assert_string_equal(
        held_now(b), "bad retry 0, next behind 0, last behind 0");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                            " WHERE error LIKE 'suspect: the link was up%%'"),
        1);
    assert_int_equal(delivered(b), 0);
    discard(b, 1);
    ack_all_but_bad(r, 300 * 10);
    assert_string_equal(held_now(b), "");
    assert_int_equal(delivered(b), 2);
}

/* The relay normally retries a suspect after another message has shown that the
 * connection works.  Here all other messages have the suspect's key and wait behind
 * it.  So the relay must retry the suspect without that proof. */
CASE(test_suspect_is_retried_even_if_its_key_has_reached_the_limit_of_held_rows)
{
    struct relay *r;

    b->r.options.held_max_per_key = 1;
    r = bench_up(b);
    for (int i = 0; i < 5; i++)
        relay_put_key(r, "bad", "k");
    ack_all_but_bad(r, 300 * 10);
    assert_string_equal(held_now(b), "bad retry 0");
    r->out->auto_settle = 1;
    relay_run_ms(r, 300 * 1000);
    assert_int_equal(delivered(b), 5);
}

/* The relay delays a suspect's retry while another message is in flight, because a
 * PUBACK for that message would prove that the connection works.  This delay must
 * not keep new messages from being sent. */
CASE(test_keyless_messages_are_sent_while_a_suspect_waits_for_its_retry)
{
    struct relay *r;

    b->r.options.retry_base_ms = 100;
    b->r.options.retry_cap_ms = 1000;
    r = bench_up(b);
    relay_put_key(r, "bad", "k");
    relay_put_key(r, "next", "k");
    for (int i = 0; i < 1500 && held_now(b)[0] == 0; i++)
        ack_all_but_bad(r, 1);
    relay_put(r, "t", 1);
    while (r->out->in_flight == 0)
        relay_run_ms(r, 100);
    relay_run_ms(r, 7000);
    relay_put(r, "t", 1);
    relay_run_ms(r, 1000);
    assert_int_equal(r->out->in_flight, 2);
}

/* The broker answers the first message of each connection with "quota exceeded" and
 * then falls silent.  That must not make the message a suspect. */
CASE(test_throttled_message_does_not_become_a_suspect)
{
    struct relay *r = bench_up(b);
    unsigned connects = 0;

    for (int i = 0; i < 3; i++)
        relay_put_key(r, "t", "k");
    for (int i = 0; i < 600 * 10; i++) {
        relay_run_ms(r, 100);
        if (r->out->in_flight == 0 || r->out->connects == connects)
            continue;
        connects = r->out->connects;
        fake_settle(r->out, r->out->count - 1, 0x97);
    }
    assert_true(connects > 4);
    assert_string_equal(held_now(b), "");
}

int main(void)
{
    return run_cases();
}
