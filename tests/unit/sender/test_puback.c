/* SPDX-License-Identifier: MIT */
/* ctest: full gate */
/*
 * Tests what each result of a send does to its row: delivered, sent again, held
 * or dead.  Only a refusal by the broker counts as an attempt.
 */
#include "sender/sender.h"

#include <stdlib.h>

#include "postbag/admin.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { REFUSED = 0x80, QUOTA = 0x97, TOO_LARGE = 0x95 };

static int64_t cursor(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
}

static const char *held(struct bench *b)
{
    return sql_text(
        b->w.t.app, "SELECT topic, state, attempts FROM outbox_held");
}

/* Starts a relay and returns it with n messages in flight: t1, t2 and so on. */
static struct relay *sending(struct bench *b, int n)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", n);
    relay_run_ms(r, 1);
    assert_int_equal(r->out->in_flight, n);
    return r;
}

/* ---- success ---- */

CASE(test_cursor_moves_only_after_the_puback)
{
    struct relay *r = sending(b, 1);

    relay_idle_ms(r, 5000);
    assert_int_equal(r->sender->cursor.lanes[0].acked, 0);
    assert_int_equal(cursor(b), 0);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 2000);
    assert_int_equal(cursor(b), 1);
    assert_int_equal(r->out->count, 1);
}

CASE(test_cursor_stops_before_the_first_unacknowledged_row)
{
    struct relay *r = sending(b, 5);

    fake_settle(r->out, 4, 0);
    fake_settle(r->out, 2, 0);
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 2000);
    assert_int_equal(cursor(b), 0);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 2000);
    assert_string_equal(
        sql_text(b->w.t.app,
            "SELECT acked, settled_rows, delivered, settled_bytes"
            " FROM outbox_cursor WHERE lane = 0"),
        "3|3|3|27");
    fake_settle(r->out, 3, 0);
    relay_run_ms(r, 2000);
    assert_int_equal(cursor(b), 5);
    assert_int_equal(r->out->count, 5);
}

CASE(test_puback_reasons_below_0x80_count_as_success)
{
    struct relay *r = sending(b, 1);

    fake_settle(r->out, 0, 0x10); /* no matching subscribers */
    relay_run_ms(r, 2000);
    assert_int_equal(cursor(b), 1);
    assert_string_equal(held(b), "");
}

/* ---- the link ---- */

CASE(test_rows_resent_after_a_disconnect_keep_their_ids_and_use_no_attempt)
{
    struct relay *r = sending(b, 4);

    fake_settle(r->out, 1, 0);
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 3000);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 t3 t4 t1 t3 t4");
    assert_string_equal(r->out->sent[4].id, r->out->sent[0].id);
    assert_string_equal(r->out->sent[5].id, r->out->sent[2].id);
    assert_int_not_equal(
        r->out->sent[4].generation, r->out->sent[0].generation);
    assert_string_equal(held(b), "");
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 2000);
    assert_int_equal(cursor(b), 4);
}

CASE(test_messages_use_no_attempt_while_the_relay_is_offline_for_weeks)
{
    struct relay *r = sending(b, 2);

    r->out->auto_up = 0;
    r->out->connect_err = POSTBAG_ELINK;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, SIZED(1, 14) * INT64_C(86400) * 1000);
    assert_true(r->link->failures > 100);
    assert_string_equal(held(b), "");
    r->out->auto_up = 1;
    r->out->connect_err = POSTBAG_OK;
    r->out->auto_settle = 1;
    relay_run_ms(r, 302 * 1000);
    assert_string_equal(fake_topics(r->out, 2), "t1 t2");
    assert_int_equal(cursor(b), 2);
}

CASE(test_late_puback_from_an_earlier_connection_is_ignored)
{
    struct relay *r = sending(b, 1);
    const struct settled late = {.token = r->out->sent[0].token};

    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 3000);
    assert_int_equal(r->out->in_flight, 1);
    assert_ok(postbag__sender_settle(r->sender, &late, b->w.sim.mono_us));
    relay_run_ms(r, 2000);
    assert_int_equal(cursor(b), 0);
    assert_int_equal(postbag__sender_status(r->sender).in_flight, 1);
}

/* ---- refusals ---- */

/* The broker's reason string appears in the log and in outbox_held. */
CASE(test_reason_string_of_a_refusal_is_stored_and_logged)
{
    struct relay *r;

    b->r.options.max_attempts = 2;
    b->r.out->refuse_text = "ACL \x1b[31mdeny\n";
    r = sending(b, 1);
    fake_settle(r->out, 0, REFUSED);
    relay_run_ms(r, 10);
    assert_string_equal(sql_text(b->w.t.app, "SELECT error FROM outbox_held"),
        "refused: unspecified error (0x80): ACL ?[31mdeny?");
    r->out->refuse_text = "still";
    relay_run_ms(r, 5000);
    fake_settle(r->out, 1, REFUSED);
    relay_run_ms(r, 10);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT state, error FROM outbox_held"),
        "dead|refused: unspecified error (0x80): still");
    assert_has(r->log, "refused: unspecified error (0x80): still; see");
}

CASE(test_refused_row_is_held_and_resent_after_a_backoff)
{
    struct relay *r;

    b->r.options.ack_delay_ms = 1;
    r = sending(b, 2);
    b->w.sim.random_byte = 0xff; /* the longest backoff */
    fake_settle(r->out, 0, REFUSED);
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 900);
    assert_string_equal(held(b), "t1|retry|1");
    assert_string_equal(sql_text(b->w.t.app, "SELECT error FROM outbox_held"),
        "refused: unspecified error (0x80)");
    assert_int_equal(r->out->count, 2);
    relay_idle_ms(r, 200);
    assert_int_equal(r->out->count, 3);
    assert_string_equal(r->out->sent[2].id, r->out->sent[0].id);
    fake_settle(r->out, 2, 0);
    relay_run_ms(r, 2000);
    assert_string_equal(held(b), "");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT acked, settled_rows, delivered"
                             " FROM outbox_cursor WHERE lane = 0"),
        "2|2|2");
}

/* The cursor passes row 1 as soon as that row is held. The row is delivered later,
 * and published_at must show that later time. */
CASE(test_column_published_at_shows_when_a_held_row_was_finally_delivered)
{
    static const char told[] =
        "SELECT seq, state, published_at, attempts FROM outbox_status"
        " WHERE seq < 3 ORDER BY seq";
    struct relay *r;
    char expected[100];
    int64_t held_ms;

    b->r.options.ack_delay_ms = 1;
    b->r.options.keep_s = 100;
    r = sending(b, 3);
    b->w.sim.random_byte = 0xff;
    fake_settle(r->out, 0, REFUSED);
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 900);
    held_ms = sql_get(b->w.t.app, "SELECT at_ms FROM outbox_acks");
    (void)snprintf(expected, sizeof(expected),
        "1|retry|NULL|1 2|published|%lld|1", (long long)held_ms);
    assert_string_equal(sql_text(b->w.t.app, told), expected);
    relay_idle_ms(r, 200);
    assert_int_equal(r->out->count, 4);
    fake_settle(r->out, 3, 0);
    relay_run_ms(r, 2000);
    assert_true(
        sql_get(b->w.t.app, "SELECT at_ms FROM outbox_late") >= held_ms + 1000);
    (void)snprintf(expected, sizeof(expected),
        "1|published|%lld|2 2|published|%lld|1",
        (long long)sql_get(b->w.t.app, "SELECT at_ms FROM outbox_late"),
        (long long)held_ms);
    assert_string_equal(sql_text(b->w.t.app, told), expected);
}

CASE(test_refused_row_backs_off_and_dies_after_max_attempts)
{
    struct relay *r;
    int64_t last_ms = 0;

    b->r.options.ack_delay_ms = 1;
    b->r.options.max_attempts = 5;
    b->r.options.retry_base_ms = 100;
    b->r.options.retry_cap_ms = 500;
    r = sending(b, 1);
    b->w.sim.random_byte = 0xff;
    r->out->auto_settle = 1;
    r->out->reason = REFUSED;
    fake_settle(r->out, 0, REFUSED);
    for (int n = 1; n < 5; n++) {
        static const int64_t ceiling_ms[] = {100, 200, 400, 500};
        int64_t now_ms = b->w.sim.mono_us / 1000;
        int64_t due_ms;

        relay_run_ms(r, 5);
        due_ms = sql_get(b->w.t.app, "SELECT due_ms FROM outbox_held"
                                     " WHERE state = 'retry'");
        assert_int_equal(due_ms - now_ms, ceiling_ms[n - 1]);
        assert_true(due_ms > last_ms);
        last_ms = due_ms;
        sim_pass_ms(&b->w.sim, due_ms - now_ms - 5);
        relay_tick(r);
        assert_int_equal(r->out->count, n + 1);
    }
    relay_run_ms(r, 10000);
    assert_string_equal(held(b), "t1|dead|5");
    assert_int_equal(r->out->count, 5);
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT dead_ms > 0 AND held_ms > 0 FROM outbox_held"),
        1);
}

CASE(test_permanently_refused_row_becomes_dead_at_once)
{
    static const int hopeless[] = {TOO_LARGE, 0x99};
    struct relay *r = sending(b, 3);

    for (size_t i = 0; i < COUNT(hopeless); i++)
        fake_settle(r->out, i, hopeless[i]);
    fake_settle(r->out, 2, 0);
    relay_run_ms(r, 2000);
    assert_string_equal(held(b), "t1|dead|1 t2|dead|1");
    assert_int_equal(cursor(b), 3);
    relay_run_ms(r, 3600 * 1000);
    assert_int_equal(r->out->count, 3);
}

/* The PUBACK reason 0x91, "packet identifier in use", is a problem of the
 * connection.  So the relay reconnects and does not hold the message. */
CASE(test_relay_reconnects_if_a_puback_says_packet_id_in_use)
{
    struct relay *r = sending(b, 2);

    fake_settle(r->out, 0, 0x91);
    relay_run_ms(r, 1);
    assert_int_equal(r->out->aborts, 1);
    assert_has(r->log, "packet id in use");
    assert_string_equal(held(b), "");
    r->out->auto_settle = 1;
    relay_run_ms(r, 3000);
    assert_int_equal(r->out->connects, 2);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 t2 t1");
    assert_int_equal(cursor(b), 2);
}

static const char *after_puback(struct bench *b, int reason)
{
    struct relay *r = &b->r;
    static char out[60];

    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    (void)fake_settle_all(r->out, reason);
    relay_run_ms(r, 1);
    (void)snprintf(out, sizeof(out), "%s%s%s%s", held(b),
        postbag__sender_status(r->sender).delivered > 0 ? "delivered" : "",
        r->sender->flow.throttled_us > b->w.sim.mono_us ? "paused" : "",
        r->link->state == LINK_WAITING ? "reconnects" : "");
    return out;
}

static const char *wanted_after(int reason)
{
    if (reason < 0x80)
        return "delivered";
    if (reason == 0x95 || reason == 0x99)
        return "t1|dead|1";
    if (reason == 0x97)
        return "paused";
    return reason == 0x91 ? "reconnects" : "t1|retry|1";
}

CASE_WITH(bench_set_up, bench_tear_down,
    test_every_puback_reason_has_the_expected_outcome)
{
    struct bench *b = *state;

    for (int reason = 0; reason <= 0xff; reason++) {
        (void)bench_up(b);
        assert_string_equal(after_puback(b, reason), wanted_after(reason));
        assert_int_equal(bench_tear_down(state), 0);
        assert_int_equal(bench_set_up(state), 0);
        b = *state;
    }
}

CASE(test_quota_exceeded_slows_the_relay_down_and_uses_no_attempt)
{
    struct relay *r;

    b->r.window = 8;
    r = sending(b, 7);
    relay_put(r, "n", 20);
    (void)fake_settle_all(r->out, QUOTA);
    relay_idle_ms(r, 0);
    relay_run_ms(r, 900);
    assert_int_equal(r->out->count, 7); /* sending pauses for one second */
    assert_string_equal(held(b), "");
    relay_idle_ms(r, 200);
    /* Each "quota exceeded" halved the window, down to one message. */
    assert_int_equal(r->out->in_flight, 1);
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 3000);
    assert_int_equal(cursor(b), 27);
    /* PUBACKs opened the window again */
    assert_int_equal(r->sender->flow.allowed, 8);
}

CASE(test_relay_does_not_busy_loop_if_malformed_rows_follow_a_quota_error)
{
    struct relay *r = bench_up(b);

    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload) VALUES ('t', ''),"
        " (CAST(x'ff' AS TEXT), ''), (CAST(x'ff' AS TEXT), ''), ('u', '')");
    relay_step(r);
    assert_int_equal(r->out->count, 1);
    r->steps = 0;
    fake_settle(r->out, 0, QUOTA);
    relay_run_ms(r, 900);
    assert_true(r->steps < 20);
    relay_idle_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 1), "t u");
}

CASE(test_relay_does_not_busy_loop_if_a_retry_is_due_after_a_quota_error)
{
    struct relay *r = sending(b, 2);

    b->w.sim.random_byte = 0; /* the shortest backoff */
    fake_settle(r->out, 0, REFUSED);
    relay_run_ms(r, 1);
    fake_settle(r->out, 1, QUOTA);
    r->steps = 0;
    relay_run_ms(r, 900);
    assert_true(r->steps < 20);
    relay_idle_ms(r, 1000);
    assert_string_equal(fake_topics(r->out, 2), "t1 t2");
}

/* A held row is a copy of a row in the outbox. The relay retries the copy only
 * after the cursor has passed the original. Otherwise, if it delivered the copy and
 * then crashed, the next relay would also send the original. */
CASE(test_held_row_is_retried_only_after_the_cursor_has_passed_it)
{
    struct relay *r = sending(b, 2);

    fake_settle(r->out, 1, REFUSED);
    relay_run_ms(r, 10000);
    assert_string_equal(held(b), "t2|retry|1");
    assert_int_equal(r->out->count, 2);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 2000);
    assert_string_equal(fake_topics(r->out, 2), "t2");
}

int main(void)
{
    return run_cases();
}
