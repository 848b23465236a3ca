/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Tests the relay with three kinds of broker. The first never answers one
 * particular message. The second answers no message at all. The third disconnects
 * with "quota exceeded".
 */
#include "sender/sender.h"

#include "poison.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static int64_t has_error(struct bench *b, const char *like)
{
    return sql_get(b->w.t.app,
        "SELECT count(*) FROM outbox_held WHERE error LIKE '%s'", like);
}

/* ---- one message is never answered ---- */

/* The broker never answers "bad", so the cursor cannot pass it. The relay reads
 * only a limited number of rows beyond the cursor, so the rest of the backlog is
 * stuck. After a reconnect, "bad" is the only message in flight. The relay must
 * still identify it as the cause, and hold it. */
CASE(test_unanswered_message_is_held_and_the_others_arrive)
{
    struct relay *r = bench_up(b);

    relay_put_key(r, "bad", "k");
    relay_put_key(r, "next", "k");
    relay_put(r, "t", 400);
    for (int i = 0; i < 150 && held_now(b)[0] == 0; i++)
        ack_all_but_bad(r, 10);
    ack_all_but_bad(r, 5 * 10);
    assert_string_equal(held_now(b), "bad retry 0, next behind 0");
    assert_int_equal(has_error(b, "suspect: the link was up%PUBACK%"), 1);
    ack_all_but_bad(r, 60 * 10);
    assert_string_equal(held_now(b), "bad dead 1");
    assert_int_equal(has_error(b, "no PUBACK came for it%again%"), 1);
    assert_int_equal(delivered(b), 401);
    assert_int_equal(fake_count(r->out, "bad"), 4);
    assert_int_equal(fake_count(r->out, "t400"), 1);
}

/* PUBACKs keep arriving for all messages but the bad one. */
CASE(test_unanswered_message_dies_while_other_pubacks_keep_arriving)
{
    struct relay *r = bench_up(b);

    relay_put(r, "bad", 1);
    for (int i = 0; i < 300; i++) {
        relay_put(r, "t", 1);
        ack_all_but_bad(r, 10);
    }
    assert_string_equal(held_now(b), "bad1 dead 1");
    assert_int_equal(r->out->connects, 1 + 3 + 1);
    ack_all_but_bad(r, 300);
    assert_int_equal(delivered(b), 300);
}

/* After the first ten deliveries, only the suspect is left. The relay then cannot
 * distinguish a bad message from a broken connection. So the suspect may die only
 * after the broker has accepted a new message. */
CASE(test_unanswered_suspect_dies_only_after_another_message_is_accepted)
{
    struct relay *r = bench_up(b);

    relay_put(r, "bad", 1);
    relay_put(r, "t", 10);
    ack_all_but_bad(r, 3600 * 10);
    assert_string_equal(held_now(b), "bad1 retry 0");
    assert_int_equal(has_error(b, "suspect: the link was up%"), 1);
    relay_put(r, "u", 1);
    ack_all_but_bad(r, 900 * 10);
    assert_string_equal(held_now(b), "bad1 dead 1");
    assert_int_equal(delivered(b), 11);
}

/* The test causes two disconnects, after which the relay sends only one row at a
 * time. The unanswered row "bad1" then keeps all others waiting until the relay
 * holds it. */
CASE(test_unanswered_row_that_is_sent_alone_does_not_block_others)
{
    struct relay *r = bench_up(b);

    relay_put(r, "bad", 1);
    relay_put(r, "t", 10);
    for (int i = 0; i < 2; i++) {
        relay_run_ms(r, 10 * 1000);
        assert_int_equal(r->out->in_flight, 11);
        fake_lose(r->out, POSTBAG_ELINK, 0);
    }
    ack_all_but_bad(r, 300 * 10);
    assert_string_equal(held_now(b), "bad1 dead 1");
    assert_int_equal(delivered(b), 10);
}

/* Checks that a message that is never answered becomes dead and that the others
 * arrive.  The caller arranges that this one message fills the window. */
static void never_answered_in_the_way(struct bench *b, const char *payload)
{
    struct relay *r = bench_up(b);

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, key)"
        " VALUES ('bad', %s, 'k')",
        payload);
    relay_put_key(r, "next", "k");
    for (int i = 0; i < 10; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload) VALUES ('t', %s)", payload);
    for (int i = 0; i < 150 && held_now(b)[0] == 0; i++)
        ack_all_but_bad(r, 10);
    assert_int_equal(has_error(b, "suspect: the link was up%PUBACK%"), 1);
    assert_int_equal(delivered(b), 0);
    ack_all_but_bad(r, 60 * 10);
    assert_string_equal(held_now(b), "bad dead 1");
    assert_int_equal(delivered(b), 11);
    assert_int_equal(fake_count(r->out, "bad"), 3 + 1);
}

CASE(test_other_rows_overtake_an_unanswered_row_if_receive_maximum_is_1)
{
    b->r.out->link.receive_max = 1;
    never_answered_in_the_way(b, "''");
}

/* The window has two slots, and one is kept for urgent messages.  So a single
 * unanswered bulk message blocks all other bulk. */
CASE(test_other_rows_overtake_an_unanswered_row_if_receive_maximum_is_2)
{
    b->r.out->link.receive_max = 2;
    never_answered_in_the_way(b, "''");
}

/* The window has three slots, and one is kept for urgent messages.  So two
 * unanswered bulk messages block all other bulk. */
CASE(test_other_rows_arrive_although_unanswered_rows_fill_the_window)
{
    struct relay *r;

    b->r.out->link.receive_max = 3;
    r = bench_up(b);
    relay_put(r, "bad", 2);
    relay_put(r, "t", 10);
    ack_all_but_bad(r, 600 * 10);
    assert_string_equal(held_now(b), "bad1 dead 1, bad2 dead 1");
    assert_int_equal(delivered(b), 10);
}

CASE(test_other_rows_arrive_although_an_unanswered_row_fills_the_transport)
{
    struct relay *r = bench_up(b);

    r->out->send_err = POSTBAG_EFULL;
    relay_put(r, "bad", 1);
    relay_put(r, "t", 10);
    for (int i = 0; i < 600 * 10; i++) {
        r->out->send_accepts = r->out->in_flight == 0;
        ack_all_but_bad(r, 1);
    }
    assert_string_equal(held_now(b), "bad1 dead 1");
    assert_int_equal(delivered(b), 10);
}

/* The broker never answers the first message of either key.  So the second message
 * of each key waits, and nothing else can be sent. */
CASE(test_unanswered_first_messages_of_two_keys_are_both_held)
{
    struct relay *r = bench_up(b);

    relay_put_key(r, "bad", "k");
    relay_put_key(r, "bad", "l");
    relay_put_key(r, "t", "k");
    relay_put_key(r, "t", "l");
    ack_all_but_bad(r, 900 * 10);
    assert_string_equal(
        held_now(b), "bad retry 0, bad retry 0, t behind 0, t behind 0");
}

CASE(test_other_rows_arrive_although_an_unanswered_row_fills_window_bytes)
{
    never_answered_in_the_way(b, "zeroblob(60000)");
}

/* ---- not the message's fault ---- */

LONG_CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_day_without_pubacks_counts_no_failed_attempt_with_a_window_of_one)
{
    struct relay *r;

    b->r.out->link.receive_max = 1;
    b->r.options.ack_timeout_ms = 2000;
    r = bench_up(b);
    relay_put(r, "t", 40);
    relay_run_ms(r, 86400 * 1000);
    assert_in_range(r->out->connects, 300, 600);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE state = 'dead'"
                                         " OR attempts <> 0"),
        0);
    r->out->auto_settle = 1;
    relay_run_ms(r, 4000 * 1000);
    assert_string_equal(held_now(b), "");
    assert_int_equal(delivered(b), 40);
}

CASE(test_hours_without_pubacks_use_no_attempt_if_the_window_is_full)
{
    struct relay *r;

    b->r.out->link.receive_max = 4;
    b->r.options.ack_timeout_ms = 2000;
    r = bench_up(b);
    relay_put(r, "t", 40);
    relay_run_ms(r, 6 * 3600 * 1000);
    assert_in_range(r->out->connects, 75, 170);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE state = 'dead'"
                                         " OR attempts <> 0"),
        0);
    r->out->auto_settle = 1;
    relay_run_ms(r, 4000 * 1000);
    assert_string_equal(held_now(b), "");
    assert_int_equal(delivered(b), 40);
}

/* The unanswered message delays no other message, so there is no reason to hold
 * it. */
CASE(test_unanswered_row_is_not_suspected_if_it_is_the_only_row)
{
    struct relay *r;

    b->r.out->link.receive_max = 1;
    r = bench_up(b);
    relay_put(r, "bad", 1);
    relay_run_ms(r, 3600 * 1000);
    assert_true(r->out->connects > 10);
    assert_string_equal(held_now(b), "");
}

CASE(test_day_without_pubacks_creates_no_suspect)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 4);
    relay_run_ms(r, 86400 * 1000);
    assert_in_range(r->out->connects, 300, 600);
    assert_string_equal(held_now(b), "");
}

/* The broker answers all messages except the newest, and then falls silent. The
 * relay would blame that message only if the broker had answered a later one. */
CASE(test_broker_that_stops_answering_creates_no_suspect)
{
    struct relay *r = bench_up(b);

    for (int i = 0; i < 10; i++) {
        relay_put(r, "t", 5);
        relay_run_ms(r, 100);
        for (size_t k = 0; k < r->out->count - 1; k++)
            if (!r->out->sent[k].is_settled)
                fake_settle(r->out, k, 0);
        relay_run_ms(r, 600 * 1000);
        while (delivered(b) < 5 * (i + 1)) {
            (void)fake_settle_all(r->out, 0);
            relay_run_ms(r, 100);
        }
    }
    assert_int_equal(r->sender->retry.poison.suspicion.records[0].failures, 0);
    assert_string_equal(held_now(b), "");
    assert_int_equal(delivered(b), 50);
}

CASE(test_slow_transfer_without_pubacks_creates_no_suspect)
{
    struct relay *r = bench_up(b);

    relay_put(r, "bad", 1);
    relay_put(r, "t", 5);
    relay_run_ms(r, 100);
    r->out->is_transferring = 1;
    r->out->takes = 1;
    relay_run_ms(r, 3600 * 1000);
    assert_int_equal(r->out->connects, 1);
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10000);
    assert_int_equal(delivered(b), 6);
}

/* The broker ignores "bad1" and answers the later messages with "quota exceeded".
 * It accepts no message at all, so the relay has no reason to blame "bad1". */
CASE(test_unanswered_row_is_not_held_while_the_broker_throttles_all_other_rows)
{
    struct relay *r = bench_up(b);

    relay_put(r, "bad", 1);
    relay_put(r, "t", 5);
    for (int i = 0; i < 36000; i++) {
        relay_run_ms(r, 100);
        for (size_t k = 0; k < r->out->count; k++)
            if (!r->out->sent[k].is_settled &&
                !is_unacked_on(&r->out->sent[k], "bad"))
                fake_settle(r->out, k, 0x97);
    }
    assert_true(r->out->connects > 10);
    assert_string_equal(held_now(b), "");
}

/* ---- quota exceeded ---- */

/*
 * Simulates a broker for `tenths` tenths of a second. The broker disconnects with
 * "quota exceeded" if a message's topic starts with `poison`, or if it receives
 * more than `quota` messages on one connection.
 */
static void meter(struct relay *r, int tenths, const char *poison, int quota)
{
    unsigned connects = 0;
    int taken = 0;

    for (int i = 0; i < tenths; i++) {
        relay_run_ms(r, 100);
        if (r->out->connects != connects)
            taken = 0;
        connects = r->out->connects;
        for (size_t k = 0; k < r->out->count && r->out->in_flight > 0; k++) {
            if (r->out->sent[k].is_settled)
                continue;
            if (taken++ == quota || is_unacked_on(&r->out->sent[k], poison)) {
                fake_lose(r->out, POSTBAG_EREFUSED, 0x97);
                break;
            }
            fake_settle(r->out, k, 0);
        }
    }
}

CASE(test_message_that_always_exceeds_the_quota_is_held_and_dies)
{
    struct relay *r;

    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    relay_put(r, "bad", 1);
    relay_put(r, "t", 40);
    /* The message "bad1" is first sent with the others, then alone after backoffs
     * of 60, 120 and 240 s.  It is held only after the last of these. */
    meter(r, 415 * 10, "bad", 1000);
    assert_string_equal(held_now(b), "");
    meter(r, 50 * 10, "bad", 1000);
    assert_string_equal(held_now(b), "bad1 retry 0");
    assert_int_equal(has_error(b, "suspect: the link ended with quota%"), 1);
    for (int i = 0; i < 40; i++) {
        relay_put(r, "u", 1);
        meter(r, 60 * 10, "bad", 1000);
    }
    assert_string_equal(held_now(b), "bad1 dead 3");
    assert_int_equal(has_error(b, "the link ended with quota%"), 1);
    meter(r, 120 * 10, "bad", 1000);
    assert_int_equal(delivered(b), 80);
}

LONG_CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_broker_that_limits_messages_per_connection_creates_no_suspect)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 60);
    meter(r, 86400 * 10, "-", 3);
    assert_int_equal(delivered(b), 60);
    assert_string_equal(held_now(b), "");
}

LONG_CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_no_attempt_is_counted_while_the_broker_quota_is_exhausted_for_a_day)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 40);
    meter(r, 86400 * 10, "", 0);
    assert_in_range(r->out->connects, 300, 600);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE state = 'dead'"
                                         " OR attempts <> 0"),
        0);
    meter(r, 4000 * 10, "-", 1000);
    assert_int_equal(delivered(b), 40);
}

int main(void)
{
    return run_cases();
}
