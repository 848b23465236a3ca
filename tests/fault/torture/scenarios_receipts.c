/* SPDX-License-Identifier: MIT */
/*
 * Scenarios of a relay with receipts or batches.
 *
 * In the scenarios with receipts, the broker acknowledges some messages and then
 * loses them. The relay must not treat those as confirmed. To check this, t->sent
 * records only the messages that reach the back end. The final check (ending.h)
 * fails if a message counts as delivered but is missing from t->sent.
 */
#include "scenarios.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "bundle_reader.h"
#include "fixture.h"

enum { ROUND_MS = 500, SEQS = 32, TEXT = 16384, STREAM_AND_NONCE = 70 };

struct variant {
    const char *receipt_topics; /* NULL switches receipts off */
    uint32_t batch_max;
    const char *bundle_topic;
    unsigned mqtt_version;
    int rounds;
    /* An SQL query that checks the scenario's result. It must return 1 if no fault
     * was injected. */
    const char *outcome;
};

static struct {
    void (*deliver)(void *ctx, const struct fake_sent *s);
    /* For each seq, how often the broker has acknowledged that message. */
    unsigned copies[SEQS];
    unsigned batches;
    char question[512];
    char unpacked[TEXT]; /* the last input of deflate */
} remote;

/* ---- the broker and the consumer ---------------------------------------- */

/* A mock of the port's deflate. It saves the input in remote.unpacked, and
 * returns the single byte 'x' as the compressed payload. */
static int deflate(
    void *ctx, const void *in, size_t len, void *out, size_t *out_len)
{
    (void)ctx;
    (void)snprintf(remote.unpacked, TEXT, "%.*s", (int)len, (const char *)in);
    *(char *)out = 'x';
    *out_len = 1;
    return POSTBAG_OK;
}

/* Passes a message from the broker to the back end. In a scenario with
 * receipts, the broker loses some messages instead. It loses every copy of a
 * message on the topic "never", and the first copy of a message on
 * "once/...". */
static void pass_on(struct torture *t, const struct fake_sent *s)
{
    const struct variant *v = t->scenario->detail;
    int is_first = remote.copies[s->seq % SEQS]++ == 0;

    if (v->receipt_topics == NULL ||
        (strcmp(s->topic, "never") != 0 &&
            !(is_first && strncmp(s->topic, "once/", 5) == 0)))
        remote.deliver(t, s);
}

/* Copies a string member of the JSON event to `out`, or "" if the event lacks
 * it. */
static void read_member(char *out, size_t size, const char *event,
    const char *end, const char *name)
{
    const char *at = strstr(event, name);

    at = at == NULL || (end != NULL && at > end) ? "" : at + strlen(name);
    (void)snprintf(out, size, "%.*s", (int)strcspn(at, "\""), at);
}

static void pass_on_events(
    struct torture *t, const struct fake_sent *packet, const char *text)
{
    static const char start[] = "{\"specversion\"";
    const char *next;

    for (const char *at = strstr(text, start); at != NULL; at = next) {
        struct fake_sent s = *packet;
        char sequence[64] = "";

        next = strstr(at + 1, start);
        read_member(s.id, sizeof(s.id), at, next, "\"id\":\"");
        read_member(s.key, sizeof(s.key), at, next, "\"partitionkey\":\"");
        read_member(sequence, sizeof(sequence), at, next, "\"sequence\":\"");
        s.seq = strtoll(sequence + 33, NULL, 10);
        pass_on(t, &s);
    }
}

static void pass_on_rows(struct torture *t, const struct fake_sent *packet)
{
    static struct bundle_reader reader;
    struct bundle_row row;

    for (bundle_open(&reader, packet->frame); bundle_next(&reader, &row);) {
        struct fake_sent s = *packet;

        (void)snprintf(s.topic, sizeof(s.topic), "%s", row.frame.topic);
        (void)snprintf(s.id, sizeof(s.id), "%s", row.properties[0].value);
        s.seq = reader.seq;
        pass_on(t, &s);
    }
}

static void on_send(void *ctx, const struct fake_sent *s)
{
    static char text[TEXT];
    struct torture *t = ctx;
    int is_deflated = s->seq == 0 && strcmp(s->payload, "x") == 0;

    if (t->out->refuse_topic != NULL &&
        strcmp(s->topic, t->out->refuse_topic) == 0)
        return;
    (void)snprintf(text, TEXT, "%.*s", (int)s->payload_len,
        (const char *)s->frame->payload);
    remote.batches +=
        is_deflated || is_bundle(s->frame) || (s->seq == 0 && text[0] == '[');
    if (strcmp(s->topic, "r/ask") == 0)
        (void)snprintf(
            remote.question, sizeof(remote.question), "%.500s", text);
    else if (is_bundle(s->frame))
        pass_on_rows(t, s);
    else if (s->seq != 0)
        pass_on(t, s);
    else
        pass_on_events(t, s, is_deflated ? remote.unpacked : text);
}

static void answer(struct torture *t)
{
    static char text[TEXT];
    struct postbag_frame f = {.topic = "r/answer", .payload = text};
    size_t len;

    if (remote.question[0] == '\0' || !t->out->is_up)
        return;
    len = (size_t)snprintf(text, TEXT, "{%.*s,\"bundles\":2,\"have\":[[0,0]",
        STREAM_AND_NONCE, strstr(remote.question, "\"stream\""));
    for (size_t i = 0; i < t->sent_count; i++)
        len += (size_t)snprintf(text + len, TEXT - len, ",[%lld,%lld]",
            t->sent[i].seq, t->sent[i].seq);
    f.payload_len = len + (size_t)snprintf(text + len, TEXT - len, "]}");
    remote.question[0] = '\0';
    EXPECT(t,
        t->out->up->arrived(t->out->up->ctx, t->out->connect.generation, &f) ==
            POSTBAG_OK,
        "an answer was refused");
}

/* ---- the relay ---------------------------------------------------------- */

static const char messages[] =
    "INSERT INTO outbox(topic, payload, key, ttl_ms, coalesce) VALUES"
    " ('never', 'a', NULL, NULL, NULL), ('once/a', 'b', NULL, NULL, NULL),"
    " ('once/a', 'c', NULL, NULL, NULL), ('once/ttl', 'd', NULL, 1500, NULL),"
    " ('once/c', 'e', NULL, NULL, 'c'), ('many', 'f', 'k', NULL, NULL),"
    " ('many', 'g', 'k', NULL, NULL), ('many', 'h', 'k', NULL, NULL),"
    " ('many', 'i', NULL, NULL, NULL)";

static void open_relay(struct torture *t, const struct variant *v)
{
    fixture_transports(t, 0);
    remote.deliver = t->out->on_send;
    t->out->on_send = on_send;
    t->out->link.mqtt_version = v->mqtt_version;
    t->sim.port.deflate = deflate;
    t->config.receipt_topic =
        v->receipt_topics == NULL ? POSTBAG_NO_RECEIPTS : "r";
    t->config.receipt_topics = v->receipt_topics;
    t->config.receipt_s = 1;
    t->config.max_attempts = 2;
    t->config.batch_max = v->batch_max;
    t->config.bundle_topic = v->bundle_topic;
    if (v->batch_max > 0) {
        t->config.key_order = "pipelined";
        t->config.compress = v->mqtt_version == 5 ? "deflate" : "none";
    }
    fixture_engine(t);
}

static void set_up(struct torture *t)
{
    memset(&remote, 0, sizeof(remote));
    fixture_app(t);
    testdb_run(t->app, messages);
    open_relay(t, t->scenario->detail);
}

static int run_rounds(struct torture *t, int rounds)
{
    int first = POSTBAG_OK;

    for (int i = 0; i < rounds; i++) {
        int err = fixture_run_ms(t, ROUND_MS);

        if (err == POSTBAG_OK && i == 0)
            err = fixture_sql(t, "INSERT INTO outbox(topic, payload, coalesce)"
                                 " VALUES ('newer', 'j', 'c')");
        if (first == POSTBAG_OK)
            first = err;
        answer(t);
    }
    return first;
}

static int act(struct torture *t)
{
    const struct variant *v = t->scenario->detail;
    int err = run_rounds(t, v->rounds);
    int stopped = CALL(t, postbag_stop, t->p, 500);

    t->numbers[0] += (int64_t)injector_failure_count();
    return err != POSTBAG_OK ? err : stopped;
}

static void check(struct torture *t, int err)
{
    const struct variant *v = t->scenario->detail;
    int64_t lost = fixture_get(t, "SELECT ifnull(sum(n), 0) FROM outbox_lost");
    int64_t dropped = fixture_get(t, "SELECT sum(dropped) FROM outbox_cursor");

    EXPECT(t, lost == dropped, "%lld are dropped, %lld recorded",
        (long long)dropped, (long long)lost);
    if (err != POSTBAG_OK || t->numbers[0] != 0 || t->is_retry)
        return;
    EXPECT(t, (remote.batches > 0) == (v->batch_max > 0), "%u batches",
        remote.batches);
    EXPECT(t, fixture_get(t, v->outcome) == 1, "not true: %s", v->outcome);
}

#define SCENARIO(name_, set_up_, ...) \
    static const struct variant name_ = {__VA_ARGS__}; \
    const struct scenario scenario_##name_ = {.name = #name_, \
        .base = TESTDB_POPULATED, \
        .set_up = set_up_, \
        .act = act, \
        .check = check, \
        .flags = SCENARIO_LOCKS | SCENARIO_LONG, \
        .detail = &name_}

static const char lapsed[] =
    "SELECT (SELECT group_concat(reason) FROM (SELECT reason FROM outbox_lost"
    "  ORDER BY lo)) = 'ttl,coalesced' AND EXISTS (SELECT 1 FROM outbox_held"
    " WHERE topic = 'never' AND state = 'dead' AND error = 'no receipt')";

SCENARIO(receipts, set_up, .receipt_topics = "#", .mqtt_version = 5,
    .rounds = 24, .outcome = lapsed);
SCENARIO(receipts_batched, set_up, .receipt_topics = "#", .batch_max = 4,
    .mqtt_version = 4, .rounds = 24, .outcome = lapsed);
SCENARIO(receipts_bundled, set_up, .receipt_topics = "#", .batch_max = 4,
    .bundle_topic = "once/bundle", .mqtt_version = 4, .rounds = 24,
    .outcome = lapsed);

/* Makes the broker refuse a batch, and also refuse its messages when they are
 * resent one by one. */
static void set_up_refused(struct torture *t)
{
    set_up(t);
    t->out->refuse_topic = "once/a";
    t->out->refuse_reason = 0x99;
}

SCENARIO(batches, set_up_refused, .batch_max = 4, .mqtt_version = 5,
    .rounds = 4,
    .outcome = "SELECT count(*) = 2 FROM outbox_held WHERE topic = 'once/a'"
               " AND state = 'dead' AND attempts = 1");

/* ---- a restart with other options while messages are unconfirmed -------- */

/* Runs a relay with receipts that leaves every message unconfirmed. Then opens a
 * second relay with the scenario's own receipt options. */
static void set_up_changed(struct torture *t)
{
    const struct scenario *scenario = t->scenario;

    t->scenario = &scenario_receipts;
    set_up(t);
    EXPECT(t, fixture_run_ms(t, 1500) == POSTBAG_OK, "first relay: %s", t->log);
    fixture_close(t);
    t->scenario = scenario;
    remote.question[0] = '\0';
    fixture_app(t);
    open_relay(t, scenario->detail);
}

SCENARIO(receipts_off, set_up_changed, .mqtt_version = 5, .rounds = 4,
    .outcome = "SELECT value = 1 FROM outbox_meta"
               " WHERE key = 'schema_version'");
SCENARIO(receipts_narrowed, set_up_changed, .receipt_topics = "never,once/a",
    .mqtt_version = 5, .rounds = 4,
    .outcome = "SELECT sum(replayed) > 0 FROM outbox_cursor");
