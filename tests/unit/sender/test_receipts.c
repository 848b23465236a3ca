/* SPDX-License-Identifier: MIT */
/* Tests receipts with a mock transport. The relay publishes a receipt request (a
 * "question") that lists unconfirmed seqs. Each test plays the back end and
 * supplies the answer. */
#include "damaged_rows.h"
#include "relay.h"
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "db/db.h"

#define CASE(name) CASE_WITH(bench_set_up, bench_tear_down, name)

static struct {
    struct postbag_transport_ops ops;
    const struct postbag_transport_ops *inner;
    char question[8192]; /* the last receipt request sent */
    char health[1024];   /* the last health report sent */
    unsigned questions, messages, replays;
} wire;

static int record(
    struct postbag_transport *t, const struct postbag_frame *f, uint32_t token)
{
    if (strcmp(f->topic, "r/ask") == 0) {
        (void)snprintf(wire.question, sizeof(wire.question), "%.*s",
            (int)f->payload_len, (const char *)f->payload);
        wire.questions++;
    } else {
        wire.messages++;
    }
    if (strcmp(f->topic, "h") == 0)
        (void)snprintf(wire.health, sizeof(wire.health), "%.*s",
            (int)f->payload_len, (const char *)f->payload);
    for (size_t i = 0; i < f->property_count; i++)
        wire.replays += strcmp(f->properties[i].name, "replay") == 0;
    return wire.inner->send(t, f, token);
}

static struct relay *up(void **state)
{
    struct bench *b = *state;

    memset(&wire, 0, sizeof(wire));
    wire.inner = b->r.out->base.ops;
    wire.ops = *wire.inner;
    wire.ops.send = record;
    b->r.out->base.ops = &wire.ops;
    b->r.out->auto_settle = 1;
    b->r.options.receipt_topic = "r";
    if (b->r.options.receipt_window == 0)
        b->r.options.receipt_window = 20;
    return bench_up(b);
}

static struct relay *options(void **state)
{
    return &((struct bench *)*state)->r;
}

static void sql(struct relay *r, const char *text)
{
    assert_int_equal(postbag__exec(&r->e.db, text), POSTBAG_OK);
    postbag__held_queue_invalidate(&r->sender->held);
}

static int64_t number(struct relay *r, const char *text)
{
    int64_t value = -1;

    assert_int_equal(SQL_GET(&r->e.db, text, SQL_TO(&value)), POSTBAG_OK);
    return value;
}

static int64_t confirmed(struct relay *r)
{
    return number(r, "SELECT confirmed FROM outbox_receipt WHERE lane = 0");
}

static void arrive(struct relay *r, const char *text, size_t len)
{
    const struct postbag_frame f = {
        .topic = "r/answer", .payload = text, .payload_len = len};

    assert_int_equal(
        r->out->up->arrived(r->out->up->ctx, r->out->connect.generation, &f),
        POSTBAG_OK);
    relay_run_ms(r, 1);
}

static char *format_answer(const char *have)
{
    static char text[70000];

    (void)snprintf(text, sizeof(text), "{%.70s,\"have\":%s}",
        strstr(wire.question, "\"stream\""), have);
    return text;
}

static void answer(struct relay *r, const char *have)
{
    const char *text = format_answer(have);

    arrive(r, text, strlen(text));
}

static void await_question(struct relay *r)
{
    unsigned before = wire.questions;

    for (int i = 0; i < 1000 && wire.questions == before; i++)
        relay_idle_ms(r, 100);
    assert_int_equal(wire.questions, before + 1);
}

static void answer_next(struct relay *r, const char *have)
{
    await_question(r);
    answer(r, have);
}

CASE(test_confirmed_rows_are_omitted_from_the_next_receipt_request)
{
    struct relay *r = up(state);

    relay_put(r, "t", 3);
    relay_run_ms(r, 1);
    await_question(r);
    assert_has(wire.question, "\"floor\":0,\"ask\":[[1,3]]}");
    answer(r, "[ [3, 3], [1, 2], [4, 9223372036854775807] ], \"more\": {}");
    relay_idle_ms(r, 3600000);
    assert_int_equal(confirmed(r), 3);
    assert_int_equal(wire.questions, 1);
    relay_put(r, "t", 1);
    relay_run_ms(r, 2000);
    assert_has(wire.question, "\"floor\":3,\"ask\":[[4,4]]}");
}

CASE(test_relay_waits_at_a_full_receipt_window_until_a_receipt_arrives)
{
    struct relay *r = up(state);
    char first[sizeof(wire.question)];

    relay_put(r, "t", 100);
    relay_run_ms(r, 1000);
    memcpy(first, wire.question, sizeof(first));
    relay_idle_ms(r, 3600000);
    assert_int_equal(wire.messages, 20);
    assert_in_range(wire.questions, 12, 30);
    assert_string_equal(wire.question, first);
    assert_int_equal(r->e.shared.meter.receipts_unanswered.count, 1);
    answer(r, "[[1,20]]");
    assert_int_equal(wire.messages, 40);
    assert_int_equal(r->e.shared.meter.receipts_unanswered.count, 0);
}

CASE(test_a_slow_receipt_does_not_delay_the_next_receipt_request)
{
    struct relay *r = up(state);

    relay_put(r, "t", 12);
    relay_run_ms(r, 1);
    relay_put(r, "t", 9);
    relay_run_ms(r, 1500);
    answer(r, "[[1,12]]");
    relay_idle_ms(r, 1500);
    assert_has(wire.question, "\"ask\":[[13,21]]}");
}

CASE(test_unconfirmed_bulk_does_not_hold_up_an_alarm)
{
    struct relay *r = up(state);

    relay_put(r, "t", 100);
    relay_run_ms(r, 60000);
    sql(r, "INSERT INTO outbox(topic, payload, priority)"
           " VALUES ('alarm', '', 3)");
    relay_run_ms(r, 1);
    assert_int_equal(fake_count(r->out, "alarm"), 1);
}

CASE(test_a_row_is_resent_after_two_receipts_that_lack_it)
{
    struct relay *r = up(state);
    const struct fake_sent *again;

    sql(r, "INSERT INTO outbox(topic, payload, retain) VALUES ('a', 'x', 1)");
    relay_run_ms(r, 1);
    answer_next(r, "[]");
    assert_int_equal(wire.messages, 1);
    answer_next(r, "[]");
    assert_int_equal(wire.replays, 1);
    again = &r->out->sent[r->out->count - 1];
    assert_string_equal(again->id, r->out->sent[0].id);
    assert_int_equal(again->seq, 1);
    assert_false(again->retain);
    answer_next(r, "[[1,1]]");
    relay_idle_ms(r, 2000);
    assert_int_equal(confirmed(r), 1);
    assert_int_equal(number(r, "SELECT sum(delivered) FROM outbox_cursor"), 1);
}

CASE(test_a_row_without_a_receipt_dies_after_max_attempts)
{
    struct relay *r;

    options(state)->options.max_attempts = 2;
    r = up(state);
    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    for (int i = 0; i < 6; i++)
        answer_next(r, "[]");
    relay_idle_ms(r, 120000);
    assert_int_equal(wire.messages, 3);
    assert_int_equal(confirmed(r), 1);
    assert_int_equal(number(r, "SELECT count(*) FROM outbox_held WHERE"
                               " state = 'dead' AND error = 'no receipt'"),
        1);
}

CASE(test_expired_and_replaced_rows_are_not_resent)
{
    struct relay *r = up(state);

    assert_int_equal(
        SQL_RUN(&r->e.db,
            "INSERT INTO outbox(topic, payload, ttl_ms, boot, mono_ms)"
            " VALUES ('a', '', 500, ?1, ?2)",
            SQL_BLOB(r->sender->ctx.boot, BOOT_MARK),
            SQL_INT(sender_now_us(&r->sender->ctx) / 1000)),
        POSTBAG_OK);
    sql(r,
        "INSERT INTO outbox(topic, payload, coalesce) VALUES ('b', '', 'c')");
    relay_run_ms(r, 1);
    sql(r,
        "INSERT INTO outbox(topic, payload, coalesce) VALUES ('b', '', 'c')");
    relay_run_ms(r, 1);
    answer_next(r, "[[3,3]]");
    answer_next(r, "[]");
    relay_idle_ms(r, 2000);
    assert_int_equal(wire.messages, 3);
    assert_int_equal(r->e.shared.meter.receipts_lapsed.count, 2);
    assert_int_equal(confirmed(r), 3);
}

static void put_plain_rows_with_a_ttl(struct relay *r)
{
    sql(r, "INSERT INTO outbox(topic, payload, ttl_ms)"
           " VALUES ('short', '', 30000), ('long', '', 3600000)");
    relay_run_ms(r, 60000);
}

static void assert_only_the_long_ttl_is_resent(struct relay *r)
{
    answer(r, "[]");
    answer_next(r, "[]");
    assert_int_equal(wire.replays, 1);
    assert_int_equal(r->e.shared.meter.receipts_lapsed.count, 1);
}

CASE(test_unconfirmed_row_from_a_plain_insert_is_not_resent_after_its_ttl)
{
    struct relay *r = up(state);

    put_plain_rows_with_a_ttl(r);
    assert_only_the_long_ttl_is_resent(r);
}

CASE(test_an_unconfirmed_row_keeps_its_age_across_a_restart)
{
    struct bench *b = *state;
    struct relay *r;

    options(state)->options.receipt_topics = "short,long";
    r = up(state);
    put_plain_rows_with_a_ttl(r);
    relay_put(r, "other", 600);
    relay_run_ms(r, 60000);
    assert_int_equal(number(r, "SELECT count(*) FROM outbox_owed"), 2);
    relay_kill(r);
    relay_init(r, &b->w);
    r = up(state);
    relay_run_ms(r, 5000);
    assert_only_the_long_ttl_is_resent(r);
}

CASE(test_invalid_receipts_are_counted_and_ignored)
{
    static const char *const bad[] = {"[[1,1]", "null", "{}", "[1]", "[[1]]",
        "[[1,1,1]]", "[[2,1]]", "[[-1,1]]", "[[1.0,1]]", "[[\"1\",1]]",
        "[[true,1]]", "[[1,1],\"[1,1]\"]", "[[1,99999999999999999999]]"};
    static char large[66000];
    const size_t count = sizeof(bad) / sizeof(bad[0]);
    struct relay *r = up(state);
    char *text;

    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    await_question(r);
    for (size_t i = 0; i < count; i++)
        answer(r, bad[i]);
    (void)snprintf(large, sizeof(large), "[[1,1]]%*s", 65536, "");
    answer(r, large);
    arrive(r, NULL, 0);
    text = format_answer("[[1,1]]");
    arrive(r, text, strlen(text) + 1);
    strstr(text, "stream")[9] ^= 1;
    arrive(r, text, strlen(text));
    text = format_answer("[[1,1]]");
    strstr(text, "nonce")[8] ^= 1;
    arrive(r, text, strlen(text));
    relay_idle_ms(r, 120000);
    assert_int_equal(r->e.shared.meter.receipts_ignored.count, count + 5);
    assert_int_equal(confirmed(r), 0);
    assert_int_equal(wire.messages, 1);
    answer(r, "[[1,1]]");
    answer(r, "[]"); /* a second answer to the same request is ignored */
    relay_idle_ms(r, 2000);
    assert_int_equal(r->e.shared.meter.receipts_ignored.count, count + 6);
    assert_int_equal(confirmed(r), 1);
    assert_int_equal(r->errors, 0);
}

CASE(test_row_needs_a_receipt_only_if_its_topic_matches_and_it_has_a_sequence)
{
    struct relay *r;

    options(state)->options.receipt_topics = "up/#";
    options(state)->out->link.mqtt_version = 4;
    r = up(state);
    sql(r, "INSERT INTO outbox(topic, payload, retain) VALUES ('up/a', 'x', 0),"
           " ('reply', 'x', 0), ('up/b', '', 1), ('up/c', 'x', 1)");
    relay_run_ms(r, 2000);
    assert_has(wire.question, "\"ask\":[[1,1],[4,4]]}");
}

CASE(test_held_row_still_needs_a_receipt_after_later_rows_are_confirmed)
{
    struct relay *r = up(state);

    r->out->refuse_topic = "t1";
    r->out->refuse_reason = 0x87;
    relay_put(r, "t", 2);
    relay_run_ms(r, 1);
    answer_next(r, "[[2,2]]");
    relay_idle_ms(r, 2000);
    assert_int_equal(confirmed(r), 2);
    r->out->refuse_topic = NULL;
    await_question(r);
    assert_has(wire.question, "\"floor\":0,\"ask\":[[1,1]],\"newest\":2}");
    answer(r, "[]");
    answer_next(r, "[]");
    assert_int_equal(wire.replays, 1);
    answer_next(r, "[[1,1]]");
    relay_idle_ms(r, 2000);
    assert_int_equal(number(r, "SELECT count(*) FROM outbox_owed"), 0);
}

CASE(test_restarted_relay_asks_for_receipts_again_and_resends_no_message)
{
    struct bench *b = *state;
    struct relay *r = up(state);

    relay_put(r, "t", 100);
    relay_run_ms(r, 2000);
    relay_kill(r);
    relay_init(r, &b->w);
    r = up(state);
    relay_run_ms(r, 60000);
    assert_has(wire.question, "\"floor\":0,\"ask\":[[1,20]]}");
    assert_int_equal(wire.messages, 0);
}

CASE(test_restarted_relay_names_the_newest_row_that_was_confirmed)
{
    struct bench *b = *state;
    struct relay *r = up(state);

    sql(r, "INSERT INTO outbox(topic, payload, priority)"
           " VALUES ('t', 'x', 0), ('t', 'x', 1)");
    answer_next(r, "[[2,2]]");
    relay_idle_ms(r, 10000);
    relay_kill(r);
    relay_init(r, &b->w);
    r = up(state);
    relay_run_ms(r, 60000);
    assert_has(wire.question, "\"ask\":[[1,1]],\"newest\":2}");
}

CASE(test_repeated_question_does_not_grow_during_an_outage)
{
    struct relay *r = up(state);

    relay_put(r, "t", 1);
    await_question(r);
    relay_put(r, "t", 1);
    await_question(r);
    assert_int_equal(wire.messages, 2);
    assert_has(wire.question, "\"ask\":[[1,1]]}");
}

CASE(test_unconfirmed_row_does_not_keep_later_rows_from_being_purged)
{
    struct relay *r;

    options(state)->options.receipt_topics = "up1";
    r = up(state);
    relay_put(r, "up", 1);
    relay_run_ms(r, 60000);
    relay_put(r, "other", 1500);
    relay_run_ms(r, 120000);
    assert_in_range(number(r, "SELECT count(*) FROM outbox"), 1, 512);
    answer(r, "[]");
    answer_next(r, "[]");
    assert_int_equal(fake_count(r->out, "up1"), 2);
}

CASE(test_max_bytes_limits_the_unconfirmed_bytes)
{
    struct relay *r;

    options(state)->options.max_bytes = 400000;
    r = up(state);
    for (int i = 0; i < 15; i++)
        sql(r,
            "INSERT INTO outbox(topic, payload) VALUES ('a', zeroblob(20000))");
    relay_run_ms(r, 10000);
    assert_in_range(wire.messages * 20000, 1, 400000 / 4);
}

CASE(test_drop_oldest_still_works_while_no_receipts_arrive)
{
    struct relay *r;

    options(state)->options.max_rows = 40;
    options(state)->options.overflow = "drop_oldest";
    r = up(state);
    relay_put(r, "t", 30);
    relay_run_ms(r, 10000);
    for (int i = 0; i < 20; i++) {
        relay_put(r, "t", 10);
        relay_run_ms(r, 1000);
    }
    assert_int_equal(wire.messages, 20);
    assert_in_range(number(r, "SELECT count(*) FROM outbox"), 21, 20 + 40);
}

CASE(test_refused_receipt_request_is_not_mistaken_for_a_refused_health_report)
{
    struct relay *r;

    options(state)->options.health_topic = "h";
    r = up(state);
    r->out->refuse_topic = "r/ask";
    r->out->refuse_reason = 0x87;
    relay_put(r, "t", 1);
    relay_run_ms(r, 30000);
    assert_has(r->log, "cannot ask for receipts on r/ask: not authorized");
    assert_int_equal(fake_count(r->out, "h"), 1);
}

CASE(test_health_report_includes_the_number_of_unconfirmed_messages)
{
    struct relay *r = options(state);

    r->options.health_topic = "h";
    r->options.health_interval_s = 60;
    r = up(state);
    relay_put(r, "t", 3);
    relay_run_ms(r, 61000);
    assert_has(wire.health, ",\"unconfirmed\":3");
}

CASE(test_invalid_receipt_options_are_refused)
{
    struct relay *r = options(state);
    struct postbag_fault why;

    r->options.receipt_topic = "r/+";
    assert_int_equal(relay_cannot_open(r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "without wildcards");
    r->options.receipt_topic = "$share/group/r";
    assert_int_equal(relay_cannot_open(r, &why), POSTBAG_EINVAL);
    r->options.receipt_topic = "r\n";
    assert_int_equal(relay_cannot_open(r, &why), POSTBAG_EINVAL);
    r->options.receipt_topic = "r";
    r->options.receipt_topics = "a/#/b";
    assert_int_equal(relay_cannot_open(r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "receipt_topics");
    r->options.envelope = "raw";
    assert_int_equal(relay_cannot_open(r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "needs envelope cloudevents");
}

/* Row 2 is missing from two receipts, which would normally cause a resend.  But the
 * second receipt newly confirms row 1.  That progress shows that the back end is
 * only slow, so the relay keeps waiting for row 2. */
CASE(test_nothing_is_resent_while_a_slow_back_end_is_catching_up)
{
    struct relay *r = up(state);

    relay_put(r, "t", 2);
    relay_run_ms(r, 1);
    answer_next(r, "[]");
    answer_next(r, "[[1,1]]");
    answer_next(r, "[[2,2]]");
    relay_idle_ms(r, 2000);
    assert_int_equal(wire.replays, 0);
    assert_int_equal(confirmed(r), 2);
}

CASE(test_a_receipt_request_lists_at_most_1024_seqs)
{
    struct relay *r = options(state);

    r->options.receipt_window = 3000;
    r = up(state);
    relay_put(r, "t", 1100);
    relay_run_ms(r, 1);
    await_question(r);
    assert_has(wire.question, "\"ask\":[[1,1024]],\"newest\":1100}");
    answer(r, "[[1,1024]]");
    relay_idle_ms(r, 1500);
    assert_has(wire.question, "\"ask\":[[1025,1100]]}");
}

CASE(test_relay_disconnects_if_a_receipt_request_gets_no_puback)
{
    struct relay *r = up(state);

    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    r->out->auto_settle = 0;
    await_question(r);
    relay_idle_ms(r, 29000);
    assert_int_equal(r->out->disconnects, 0);
    r->out->auto_settle = 1;
    relay_idle_ms(r, 2000);
    assert_int_equal(r->out->disconnects, 1);
    relay_idle_ms(r, 5000);
    answer(r, "[[1,1]]");
    relay_idle_ms(r, 2000);
    assert_int_equal(confirmed(r), 1);
    assert_int_equal(wire.messages, 1);
}

CASE(test_a_burst_of_identical_receipts_counts_as_one)
{
    struct relay *r = up(state);
    struct postbag_frame f = {.topic = "r/answer"};

    relay_put(r, "t", 1);
    relay_run_ms(r, 1);
    await_question(r);
    f.payload = format_answer("[]");
    f.payload_len = strlen(f.payload);
    for (int i = 0; i < 20; i++)
        assert_ok(r->out->up->arrived(
            r->out->up->ctx, r->out->connect.generation, &f));
    relay_run_ms(r, 500);
    assert_int_equal(r->e.shared.meter.receipts_ignored.count, 19);
    assert_int_equal(wire.replays, 0);
}

/* After the reconnect, the broker's packet limit is too small for the message that
 * must be resent. */
CASE(test_a_resend_that_exceeds_the_packet_limit_becomes_dead)
{
    struct relay *r;

    options(state)->options.max_attempts = 1;
    r = up(state);
    sql(r, "INSERT INTO outbox(topic, payload) VALUES ('t', zeroblob(2000))");
    relay_run_ms(r, 1);
    r->out->link.max_packet = 1000;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    for (int i = 0; i < 4; i++)
        answer_next(r, "[]");
    relay_idle_ms(r, 2000);
    assert_int_equal(wire.messages, 1);
    assert_int_equal(number(r, "SELECT count(*) FROM outbox_held WHERE"
                               " state = 'dead' AND error = 'no receipt'"),
        1);
}

/* ---- the subscription to the topic on which receipts arrive ---- */

/* The reason code that the mock broker puts in its SUBACK.  With
 * POSTBAG_UNANSWERED, it disconnects instead. */
static int suback;
static unsigned subscribes;

static int answer_subscribe(struct postbag_transport *base,
    struct postbag_subscription *list, size_t count)
{
    struct fake_transport *t = (struct fake_transport *)base;

    assert_int_equal(count, 1);
    assert_string_equal(list->filter, "r/answer");
    subscribes++;
    list->reason = suback;
    if (suback == POSTBAG_UNANSWERED)
        fake_lose(t, POSTBAG_ELINK, 0);
    else
        t->up->subscribed(t->up->ctx, t->connect.generation);
    return POSTBAG_OK;
}

static struct relay *reconnect_with_suback(void **state, int reason)
{
    struct relay *r;

    options(state)->options.reconnect_cap_ms = 1000;
    r = up(state);
    wire.ops.update_subscriptions = answer_subscribe;
    suback = reason;
    subscribes = 0;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_put(r, "t", 1);
    relay_run_ms(r, 20000);
    return r;
}

CASE(test_a_refused_subscription_is_requested_again)
{
    struct relay *r = reconnect_with_suback(state, 0x87);
    unsigned connects = r->out->connects;
    unsigned refused = subscribes;

    assert_int_equal(wire.messages, 1);
    assert_has(r->log, "refused the subscription to r/answer");
    suback = 0;
    relay_idle_ms(r, 600000);
    assert_int_equal(subscribes, refused + 1);
    assert_int_equal(r->out->connects, connects);
}

CASE(test_relay_logs_in_again_after_an_hour_if_the_subscription_is_forbidden)
{
    struct relay *r = reconnect_with_suback(state, 0x87);
    unsigned connects = r->out->connects;

    relay_idle_ms(r, 50 * 60000);
    assert_int_equal(r->out->connects, connects);
    relay_idle_ms(r, 60 * 60000);
    assert_int_equal(r->out->connects, connects + 1);
}

CASE(test_messages_are_sent_even_if_subscribing_causes_a_disconnect)
{
    struct relay *r = reconnect_with_suback(state, POSTBAG_UNANSWERED);

    assert_int_equal(wire.messages, 1);
    assert_has(r->log, "it repeatedly did not answer");
}

CASE(test_damaged_unconfirmed_row_is_recorded_as_lost_instead_of_resent)
{
    struct relay *r = up(state);

    relay_put(r, "t", 2);
    relay_run_ms(r, 1);
    answer_next(r, "[]");
    corrupt_row(*state, "outbox", "topic = x'74' WHERE seq = 1");
    answer_next(r, "[]");
    answer_next(r, "[[2,2]]");
    relay_idle_ms(r, 10000);
    assert_int_equal(wire.replays, 1);
    assert_int_equal(confirmed(r), 2);
    assert_string_equal(
        sql_text(r->world->t.app, "SELECT lo, n, reason FROM outbox_lost"),
        "1|1|damaged");
}

int main(void)
{
    return run_cases();
}
