/* SPDX-License-Identifier: MIT */
/* Tests how the engine manages its links: orderly disconnects, logging of lost
 * links and dead messages, and clock changes. */
#include "engine/engine.h"

#include <stdio.h>
#include <string.h>

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static int64_t cursor(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
}

/* ---- servers ---- */

/* Connects to the second of two servers, and runs until 100 ms before the link
 * is due to return to the first. */
static struct relay *away(struct bench *b)
{
    struct relay *r = &b->r;

    r->out->servers = 2;
    r->out->connect_err = POSTBAG_ELINK;
    relay_open(r);
    relay_run_ms(r, 10);
    r->out->connect_err = 0;
    relay_run_ms(r, 1500);
    assert_int_equal(r->link->info.server, 1);
    relay_idle_ms(
        r, (r->link->up_us - b->w.sim.mono_us) / 1000 + 600 * 1000 - 100);
    assert_int_equal(r->out->disconnects, 0);
    return r;
}

CASE(test_engine_goes_back_to_the_first_server)
{
    struct relay *r = away(b);

    relay_idle_ms(r, 200);
    assert_int_equal(r->out->disconnects, 1);
    assert_int_equal(r->out->aborts, 0);
    assert_int_equal(r->link->state, LINK_UP);
    assert_int_equal(r->link->info.server, 0);
    relay_put(r, "t", 1);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->count, 1);
}

CASE(test_engine_waits_for_pubacks_before_it_changes_servers)
{
    struct relay *r = away(b);

    relay_put(r, "t", 2);
    relay_run_ms(r, 200);
    assert_int_equal(r->out->count, 2);
    relay_put(r, "u", 1);
    relay_run_ms(r, 4000);
    /* No new row is sent while the link waits to change servers. */
    assert_int_equal(r->out->count, 2);
    assert_int_equal(r->out->disconnects, 0);
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->disconnects, 1);
    assert_int_equal(r->out->aborts, 0);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 u1");
    relay_run_ms(r, 2000);
    assert_int_equal(cursor(b), 2); /* Settled rows are not sent again. */
}

CASE(test_engine_changes_servers_even_if_pubacks_never_arrive)
{
    struct relay *r = away(b);

    relay_put(r, "t", 2);
    relay_run_ms(r, 5000);
    assert_int_equal(r->out->disconnects, 0);
    r->steps = 0;
    relay_idle_ms(r, 300);
    assert_true(r->steps < 10);
    assert_int_equal(r->out->disconnects, 1);
    assert_string_equal(fake_topics(r->out, 0), "t1 t2 t1 t2");
    assert_string_equal(r->out->sent[2].id, r->out->sent[0].id);
}

CASE(test_engine_logs_that_a_message_may_have_caused_the_disconnect)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 2);
    relay_run_ms(r, 1);
    fake_lose(r->out, POSTBAG_EREFUSED, 0x95);
    relay_run_ms(r, 1);
    assert_has(r->log, "packet too large (0x95)");
    assert_has(r->log, "one of the 2 messages in flight");
    r->log[0] = '\0';
    /* Stop sending, so that no message is in flight. */
    r->sender->flow.throttled_us = INT64_MAX;
    relay_run_ms(r, 2000);
    r->sender->flow.throttled_us = INT64_MAX;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 1);
    fake_lose(r->out, POSTBAG_EREFUSED, 0x95);
    relay_run_ms(r, 1);
    assert_has(r->log, "packet too large (0x95)");
    assert_null(strstr(r->log, "in flight"));
}

/* 0x89 is "server busy", and 0x8b is "server shutting down". */
CASE(test_no_message_is_blamed_if_the_broker_disconnects_for_its_own_state)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 1);
    for (int i = 0; i < 20; i++) {
        for (int s = 0; s < 600 && r->out->in_flight == 0; s++)
            relay_run_ms(r, 1000);
        assert_int_equal(r->out->in_flight, 1);
        fake_lose(r->out, POSTBAG_EREFUSED, i < 10 ? 0x89 : 0x8b);
        relay_run_ms(r, 1);
        assert_int_equal(
            sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
    }
    assert_null(strstr(r->log, "ACL"));
}

static const char *live_state(const struct relay *r)
{
    static char text[2000];
    FILE *f = fopen(r->e.state_file.path, "r");

    assert_non_null(f);
    text[fread(text, 1, sizeof(text) - 1, f)] = '\0';
    assert_int_equal(fclose(f), 0);
    return text;
}

CASE(test_state_file_keeps_certificate_expiry_times_after_a_disconnect)
{
    struct relay *r = &b->r;

    r->options.run_dir = b->w.t.folder;
    r->out->link.own_certificate_end_s = 4000000000;
    r->out->link.server_certificate_end_s = 4000000001;
    (void)bench_up(b);
    relay_run_ms(r, 2000);
    assert_has(live_state(r), "\nserver=1\n");
    r->out->connect_err = POSTBAG_ELINK;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 60000);
    assert_has(live_state(r), "\nlink=down\n");
    assert_has(live_state(r), "\nserver=0\n");
    assert_has(live_state(r), "\nown_certificate_end_s=4000000000\n");
    assert_has(live_state(r), "\nserver_certificate_end_s=4000000001\n");
}

/* ---- dead messages ---- */

/* Puts a message, which the broker refuses permanently. */
static void dead_letter_one(struct relay *r)
{
    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    fake_settle(r->out, r->out->count - 1, 0x99);
    relay_run_ms(r, 1);
}

CASE(test_engine_logs_a_dead_message_at_once)
{
    struct relay *r = bench_up(b);

    dead_letter_one(r);
    assert_has(r->log,
        "\n1 message is dead: refused: payload format invalid (0x99);"
        " see postbag dead ls\n");
    assert_int_equal(r->errors, 0);
}

CASE(test_engine_logs_a_held_message_that_becomes_dead)
{
    struct relay *r;

    b->r.options.max_attempts = 2;
    r = bench_up(b);
    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    fake_settle(r->out, 0, 0x87);
    relay_run_ms(r, 10000);
    assert_null(strstr(r->log, "dead"));
    assert_int_equal(r->out->count, 2);
    fake_settle(r->out, 1, 0x87);
    relay_run_ms(r, 1);
    assert_has(r->log, "1 message is dead: refused: not authorized (0x87)");
}

CASE(test_engine_logs_many_dead_messages_in_one_line)
{
    struct relay *r;

    b->r.options.poll_ms = 60000;
    r = bench_up(b);
    dead_letter_one(r);
    r->log[0] = '\0';
    for (int i = 0; i < 17; i++)
        dead_letter_one(r);
    assert_null(strstr(r->log, "dead"));
    /* The engine wakes by itself to log the 17 dead messages. */
    relay_idle_ms(r, 10000);
    assert_string_equal(r->log,
        "17 messages are dead, the last one: refused: payload format invalid"
        " (0x99); see postbag dead ls\n");
    r->log[0] = '\0';
    relay_run_ms(r, 60000);
    assert_null(strstr(r->log, "dead"));
}

CASE(test_engine_logs_dead_messages_at_shutdown)
{
    struct relay *r = bench_up(b);

    for (int i = 0; i < 3; i++)
        dead_letter_one(r);
    postbag__engine_shut(&r->e);
    assert_has(r->log, "2 messages are dead");
}

/* ---- the clock ---- */

/* After a hint that the network is down, the link waits reconnect_cap_ms before it
 * connects.  In this test the relay gets the lease only after the hint.  The wait
 * must still count from the hint. */
CASE(test_waiting_for_the_lease_does_not_extend_the_pause_after_a_network_loss)
{
    struct relay *r = &b->r;
    int64_t told_us;
    int64_t cap_us;

    relay_open(r);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_run_ms(r, 100);
    told_us = b->w.sim.mono_us;
    postbag__link_note_hint(r->link, 0);
    relay_run_ms(r, 5000);
    assert_int_equal(r->e.lease.is_owner, 0);
    sql_run(b->w.t.app, "ROLLBACK");
    relay_idle_ms(r, 1100);
    assert_int_equal(r->e.lease.is_owner, 1);
    cap_us = (int64_t)r->link->options.reconnect_cap_ms * 1000;
    assert_true(r->link->hold_us >= told_us + cap_us);
    assert_true(r->link->hold_us <= told_us + cap_us + 1000 * 1000);
}

CASE(test_engine_connects_at_once_when_the_clock_is_set)
{
    struct relay *r = &b->r;

    b->w.sim.random_byte = 0xff;
    b->r.options.reconnect_base_ms = 300000;
    r->out->connect_err = POSTBAG_ELINK;
    relay_open(r);
    relay_run_ms(r, 1000);
    r->out->connect_err = 0;
    assert_int_equal(r->out->connects, 1);
    b->w.sim.wall_ms += INT64_C(400000000000);
    /* The engine notices the clock change at its next periodic poll. */
    relay_idle_ms(r, 5100);
    assert_int_equal(r->link->state, LINK_UP);
}

CASE(test_engine_logs_an_unsolicited_message)
{
    const struct postbag_frame f = {.topic = "x", .payload = ""};
    struct relay *r = bench_up(b);
    const struct postbag_transport_events *up = r->out->up;

    assert_ok(up->arrived(up->ctx, r->out->connect.generation, &f));
    assert_has(r->log, "outbound link: dropped an unsolicited message on x");
}

int main(void)
{
    return run_cases();
}
