/* SPDX-License-Identifier: MIT */
/* Tests what the health message says about certificates, dead commands, refused
 * topics and drained backlogs.  The transport and the clock are mocks. */
#include "relay.h"
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "engine/reception.h"
#include "outbox/writer.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)
#define DAY_S INT64_C(86400)

static struct {
    struct postbag_transport_ops ops;
    int64_t start_s, end_s;
    char health[2048], question[8192];
} mock;

static void record(void *ctx, const struct fake_sent *s)
{
    (void)ctx;
    if (strcmp(s->topic, "h") == 0)
        (void)snprintf(mock.health, sizeof(mock.health), "%.*s",
            (int)s->payload_len, (const char *)s->frame->payload);
    if (strcmp(s->topic, "r/ask") == 0)
        (void)snprintf(mock.question, sizeof(mock.question), "%.*s",
            (int)s->payload_len, (const char *)s->frame->payload);
}

static void validity(
    struct postbag_transport *t, int64_t *start_s, int64_t *end_s)
{
    (void)t;
    *start_s = mock.start_s;
    *end_s = mock.end_s;
}

static struct relay *up(struct bench *b)
{
    mock.ops = *b->r.out->base.ops;
    mock.ops.validity = validity;
    mock.question[0] = '\0';
    b->r.out->base.ops = &mock.ops;
    b->r.out->on_send = record;
    b->r.out->auto_settle = 1;
    b->r.options.health_topic = "h";
    b->r.options.health_interval_s = 300;
    relay_run_ms(bench_up(b), 1);
    return &b->r;
}

/* ---- the certificate ---- */

static void certify(struct bench *b, int days)
{
    mock.start_s = b->w.sim.wall_ms / 1000;
    mock.end_s = mock.start_s + days * DAY_S;
    b->r.out->link.own_certificate_end_s = mock.end_s;
}

static const char *health_at(struct bench *b, int64_t wall_s)
{
    b->w.sim.wall_ms = wall_s * 1000;
    relay_idle_ms(&b->r, 130000);
    return mock.health;
}

CASE(test_certificate_is_a_problem_from_its_last_30_days_until_its_renewal)
{
    certify(b, 365);
    struct relay *r = up(b);
    assert_null(strstr(health_at(b, mock.end_s - 31 * DAY_S), "certificate"));
    assert_has(
        health_at(b, mock.end_s - 30 * DAY_S), "\"certificate\":\"WARNING\"");
    assert_has(r->log, "our certificate expires in 29 days");
    r->log[0] = '\0';
    assert_has(health_at(b, mock.end_s - DAY_S), "\"certificate\":\"WARNING\"");
    assert_null(strstr(r->log, "certificate"));
    assert_has(health_at(b, mock.end_s), "\"certificate\":\"CRITICAL\"");
    assert_has(r->log, "our certificate has expired");
    certify(b, 365);
    assert_null(strstr(health_at(b, mock.start_s), "certificate"));
    assert_int_equal(r->out->connects, 1);
}

CASE(test_short_certificate_is_a_problem_only_in_its_last_quarter)
{
    certify(b, 4);
    assert_null(strstr(up(b)->log, "certificate"));
    assert_null(strstr(health_at(b, mock.end_s - DAY_S - 200), "certificate"));
    assert_has(health_at(b, mock.end_s - DAY_S), "\"certificate\":\"WARNING\"");
}

CASE(test_certificate_is_judged_once_the_clock_is_set)
{
    certify(b, 4);
    b->w.sim.wall_ms = 0;
    (void)up(b);
    assert_null(strstr(health_at(b, 1), "certificate"));
    assert_has(health_at(b, mock.end_s - DAY_S), "\"certificate\":\"WARNING\"");
}

/* ---- dead commands ---- */

static void put_off(struct bench *b, unsigned for_good, const char *reason)
{
    const struct postbag_put_off how = {.struct_size = sizeof(how),
        .for_good = for_good,
        .max_attempts = 1,
        .reason = reason};
    struct postbag_writer *w;
    struct postbag_fault why;

    sql_run(b->w.t.app, "UPDATE inbox SET state = 'due'");
    assert_int_equal(
        postbag__writer_open(&w, b->w.t.app, &b->w.sim.port, NULL, &why),
        POSTBAG_OK);
    assert_int_equal(postbag_inbox_put_off(w, 1, &how, NULL), POSTBAG_OK);
    postbag_writer_close(w);
    relay_run_ms(&b->r, 130000);
}

CASE(
    test_pulled_command_is_a_problem_unless_its_last_end_was_an_answered_rejection)
{
    b->r.options.reply_dead = 1;
    b->r.options.reply_topics = "res";
    postbag__reception_install(&up(b)->e.inbound);
    sql_run(b->w.t.app, "INSERT INTO inbox(consumer, id, topic, payload, "
                        "response_topic, received_ms)"
                        " VALUES ('a', '1', 'cmd', '', 'res', 1)");
    put_off(b, 0, "broken");
    assert_has(mock.health, "\"inbox\":\"WARNING\"");
    put_off(b, 1, "too much");
    assert_null(strstr(mock.health, "inbox"));
    put_off(b, 1, NULL);
    assert_has(mock.health, "\"inbox\":\"WARNING\"");
}

/* ---- the release and the refused topic ---- */

CASE(test_health_message_names_the_release_and_the_most_refused_topic)
{
    struct relay *r = up(b);

    assert_has(mock.health, "\"release\":\"" POSTBAG_VERSION "\"");
    r->out->auto_settle = 0;
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload) VALUES ('a', ''), "
                        "('b', ''), ('b', ''), ('c', '')");
    for (int i = 0; i < 4; i++) {
        relay_run_ms(r, 100);
        fake_settle_all(r->out, 0x87);
    }
    relay_run_ms(r, 6000);
    assert_has(mock.health, "\"refused_topic\":\"b\"");
    r->out->auto_settle = 1;
    fake_settle_all(r->out, 0);
    relay_run_ms(r, 600000);
    assert_null(strstr(mock.health, "refused"));
}

/* ---- a drained backlog ---- */

/* Puts messages by the simulated clock, so that their age is no problem. */
static void put(struct relay *r, int count)
{
    while (count-- > 0)
        sql_run(r->world->t.app,
            "INSERT INTO outbox(topic, payload, created_ms) VALUES ('t', '', "
            "%lld)",
            (long long)r->world->sim.wall_ms);
}

/* Answers the last request for receipts as a back end that has every message. */
static void confirm(struct relay *r)
{
    char text[200];

    if (mock.question[0] == '\0')
        return;
    (void)snprintf(text, sizeof(text), "{%.70s,\"have\":[[1,%lld]]}",
        strstr(mock.question, "\"stream\""),
        (long long)postbag__sender_status(r->sender).newest);
    const struct postbag_frame f = {
        .topic = "r/answer", .payload = text, .payload_len = strlen(text)};
    mock.question[0] = '\0';
    assert_int_equal(
        r->out->up->arrived(r->out->up->ctx, r->out->connect.generation, &f),
        POSTBAG_OK);
}

static void flow(struct relay *r, int gap_s, int span_s)
{
    for (int s = 0; s < span_s; s += 10) {
        if (s % gap_s == 0)
            put(r, 1);
        confirm(r);
        relay_run_ms(r, 10000);
    }
}

CASE(test_one_more_health_message_follows_each_drain)
{
    put(&b->r, 50);
    struct relay *r = up(b);
    for (size_t round = 1; round <= 2; round++) {
        assert_has(mock.health, "\"pending\":50,");
        relay_idle_ms(r, 11000);
        assert_has(mock.health, "\"pending\":0,");
        relay_idle_ms(r, 250000);
        assert_int_equal(fake_count(r->out, "h"), 2 * round);
        fake_lose(r->out, POSTBAG_ELINK, 0);
        put(r, 50);
        relay_run_ms(r, 3000);
    }
}

/* Connects with a backlog of two hours, which the first health message reports. */
static struct relay *up_after_an_outage(struct bench *b)
{
    put(&b->r, 5);
    sim_pass_ms(&b->r.world->sim, 2 * 3600 * 1000);
    struct relay *r = up(b);
    assert_has(mock.health, "\"age\":\"CRITICAL\"");
    return r;
}

/* Stops cleanly, and returns how long that took. */
static int64_t stop_us(struct relay *r)
{
    r->e.is_draining = 1;
    relay_run_ms(r, 1);
    int64_t begun_us = r->world->sim.mono_us;
    postbag__engine_shut(&r->e);
    return r->world->sim.mono_us - begun_us;
}

CASE(test_stop_after_a_drain_reports_that_the_problem_is_gone)
{
    struct relay *r = up_after_an_outage(b);

    r->out->auto_settle = 0;
    (void)stop_us(r);
    assert_int_equal(fake_count(r->out, "h"), 2);
    assert_has(mock.health, "\"pending\":0,");
    assert_null(strstr(mock.health, "problems"));
    assert_null(strstr(r->log, "not accepted"));
    assert_int_equal(r->out->aborts, 1);
}

CASE(test_stop_reports_nothing_if_the_problems_are_the_same)
{
    put(&b->r, 5);
    struct relay *r = up(b);

    (void)stop_us(r);
    assert_int_equal(fake_count(r->out, "h"), 1);
}

CASE(test_stop_reports_a_message_that_died_in_the_drain)
{
    b->r.options.max_attempts = 1;
    b->r.out->refuse_topic = "t";
    b->r.out->refuse_reason = 0x99;
    struct relay *r = up_after_an_outage(b);

    (void)stop_us(r);
    assert_has(mock.health, "\"problems\":{\"dead\":\"WARNING\"}");
}

CASE(test_stop_leaves_the_problem_of_a_backlog_that_is_still_there)
{
    b->r.options.bulk_rate = 1;
    put(&b->r, 100);
    struct relay *r = up_after_an_outage(b);

    (void)stop_us(r);
    assert_int_equal(fake_count(r->out, "h"), 1);
}

CASE(test_stop_sends_no_report_while_the_network_is_gone)
{
    struct relay *r = up_after_an_outage(b);

    postbag__link_note_hint(&r->e.out.link, 0);
    assert_int_equal(stop_us(r), 0);
    assert_int_equal(fake_count(r->out, "h"), 1);
}

CASE(test_stop_does_not_wait_for_the_last_report_on_a_mute_link)
{
    struct relay *r = up_after_an_outage(b);

    r->out->auto_settle = 0;
    r->out->taken = 1000;
    r->out->is_transferring = 1;
    assert_int_equal(stop_us(r), 0);
    assert_int_equal(fake_count(r->out, "h"), 2);
}

CASE(test_stop_waits_briefly_for_a_transport_that_holds_the_last_report)
{
    struct relay *r = up_after_an_outage(b);

    r->out->taken = 1000;
    assert_in_range(stop_us(r), 1, 500 * 1000);
}

CASE(test_health_message_follows_the_receipts_of_a_backlog)
{
    b->r.options.receipt_topic = "r";
    put(&b->r, 50);
    struct relay *r = up(b);
    relay_idle_ms(r, 12000);
    confirm(r);
    relay_run_ms(r, 11000);
    assert_has(mock.health, "\"delivered\":50,\"dropped\":0,\"unconfirmed\":0");
    assert_int_equal(fake_count(r->out, "h"), 2);
}

CASE(test_drain_is_reported_although_new_messages_keep_coming)
{
    b->r.options.receipt_topic = "r";
    put(&b->r, 400);
    struct relay *r = up(b);
    assert_has(mock.health, "\"pending\":400,");
    flow(r, 10, 250);
    assert_in_range(fake_count(r->out, "h"), 2, 3);
}

CASE(test_steady_flow_causes_few_more_health_messages)
{
    static const int gaps_s[] = {410, 130, 20};

    b->r.options.receipt_topic = "r";
    struct relay *r = up(b);
    for (size_t i = 0; i < sizeof(gaps_s) / sizeof(*gaps_s); i++) {
        size_t before = fake_count(r->out, "h");

        flow(r, gaps_s[i], 24 * 300);
        assert_in_range(fake_count(r->out, "h") - before, 23, 26);
    }
}

CASE(test_waiting_batches_cause_few_more_health_messages)
{
    b->r.options.batch_max = 100;
    b->r.options.batch_wait_ms = 270000;
    flow(up(b), 60, 24 * 300);
    assert_in_range(fake_count(b->r.out, "h"), 24, 28);
}

int main(void)
{
    return run_cases();
}
