/* SPDX-License-Identifier: MIT */
/* Tests which messages share a batch, and which messages of a pipelined key are in
 * flight together.  The rules are in docs/wire-format.md and docs/delivery.md. */
#include "db_invariants.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* The number of messages in each packet sent, such as "3 1 2". */
static char packets[400];

static size_t count_raw(const unsigned char *at, size_t len)
{
    size_t count = 0;

    for (size_t i = 4; i < len; count++)
        i += 4 + ((size_t)at[i + 1] << 16 | (size_t)at[i + 2] << 8 | at[i + 3]);
    return count;
}

static size_t count_events(const char *at, size_t len)
{
    static const char name[] = "\"specversion\"";
    size_t count = 0;

    for (size_t i = 0; i + strlen(name) <= len; i++)
        count += memcmp(at + i, name, strlen(name)) == 0;
    return count;
}

static void note_packet(void *ctx, const struct fake_sent *s)
{
    size_t len = strlen(packets);
    size_t count = 1;

    (void)ctx;
    if (s->payload[0] == '[')
        count = count_events(s->frame->payload, s->payload_len);
    else if (strcmp(s->payload, "\xffPB") == 0 && s->payload_len > 4)
        count = count_raw(s->frame->payload, s->payload_len);
    (void)snprintf(packets + len, sizeof(packets) - len, "%s%zu",
        len == 0 ? "" : " ", count);
}

static void put(struct bench *b, const char *columns, const char *rows)
{
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload%s) VALUES %s",
        columns, rows);
}

static void put_many(struct bench *b, int count, const char *payload)
{
    for (int i = 0; i < count; i++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload) VALUES ('t', %s)", payload);
}

/* Inserts a row with a TTL, as if postbag_put() had stored it age_ms ago. */
static void put_with_ttl(struct bench *b, int ttl_ms, int age_ms)
{
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms, boot, mono_ms) VALUES"
        " ('t', 'x', %d, CAST(printf('%%.8c', char(%d)) AS BLOB), %lld)",
        ttl_ms, b->w.sim.boot, (long long)(b->w.sim.mono_us / 1000 - age_ms));
}

static struct relay *start(struct bench *b)
{
    packets[0] = '\0';
    b->r.options.batch_max = 16;
    b->r.out->on_send = note_packet;
    return bench_up(b);
}

static const char *send_all(struct bench *b)
{
    b->r.out->auto_settle = 1;
    relay_run_ms(start(b), 2000);
    assert_db_valid(&b->w.t);
    return packets;
}

CASE(test_requests_and_replies_are_not_batched)
{
    put(b, ", headers",
        "('t', 'a', '{\"response_topic\":\"r\"}'),"
        " ('t', 'b', '{\"correlation_data\":\"c\"}'),"
        " ('t', 'c', '{\"correlation_data_hex\":\"00\"}'),"
        " ('t', 'd', '{\"unit\":\"V\"}'), ('t', 'e', NULL)");
    assert_string_equal(send_all(b), "1 1 1 2");
}

CASE(test_ttls_within_a_batch_differ_by_at_most_an_eighth)
{
    put_with_ttl(b, 80000, 0);
    put_with_ttl(b, 90000, 0);
    put_with_ttl(b, 100000, 0);
    put_many(b, 2, "'x'");
    assert_string_equal(send_all(b), "2 1 2");
    assert_int_equal(b->r.out->sent[0].expiry_s, 90);
    assert_int_equal(b->r.out->sent[2].expiry_s, 0);
}

CASE(test_an_expired_message_is_left_out_of_a_batch)
{
    put_many(b, 2, "'x'");
    put_with_ttl(b, 1000, 2000);
    b->r.out->link.mqtt_version = 4;
    assert_string_equal(send_all(b), "2");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT lo, reason FROM outbox_lost"), "3|ttl");
}

CASE(test_a_malformed_message_becomes_dead_and_the_rest_are_sent)
{
    put(b, ", headers",
        "('t', 'a', NULL), ('t', 'b', NULL),"
        " ('t', 'bad', '{\"correlation_data_hex\":\"AB\"}'), ('t', 'c', NULL)");
    assert_string_equal(send_all(b), "2 1");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT payload, state FROM outbox_held"),
        "bad|dead");
}

CASE(test_raw_messages_are_batched_only_with_the_same_content_type)
{
    b->r.options.envelope = "raw";
    put(b, ", content_type",
        "('t', 'a', 'x/1'), ('t', 'b', 'x/1'), ('t', 'c', 'x/2'),"
        " ('t', 'd', NULL), ('t', 'e', NULL)");
    assert_string_equal(send_all(b), "2 1 2");
}

/* If a raw payload starts with the batch marker, the back end could mistake it for
 * a batch. So the relay wraps such a payload in a batch of one message. On MQTT 5
 * and on a topic in raw_topics, that mistake is impossible, so the payload is sent
 * unchanged. */
CASE(test_a_payload_that_looks_like_a_batch_is_sent_inside_a_real_batch)
{
    b->r.options.envelope = "raw";
    b->r.options.raw_topics = "bare";
    b->r.out->link.mqtt_version = 4;
    put(b, "", "('t', x'ff504200'), ('bare', x'ff504200')");
    assert_string_equal(send_all(b), "1 1");
    assert_int_equal(b->r.out->sent[0].payload_len, 4 + 4 + 4);
    assert_int_equal(b->r.out->sent[1].payload_len, 4);
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    b->r.out->link.mqtt_version = 5;
    put(b, "", "('t', x'ff504200')");
    relay_run_ms(&b->r, 5000);
    assert_int_equal(b->r.out->sent[2].payload_len, 4);
}

CASE(test_a_batch_stays_within_the_size_limit_of_the_broker_profile)
{
    b->r.options.envelope = "raw";
    b->r.options.profile = "aws";
    b->r.options.window_bytes = 16777216;
    put_many(b, 4, "zeroblob(50000)");
    assert_string_equal(send_all(b), "2 2");
}

CASE(test_a_batch_is_at_most_one_mebibyte)
{
    b->r.options.window_bytes = 16777216;
    put_many(b, 14, "x'ff' || zeroblob(60000)"); /* 80 kB as base64 */
    assert_string_equal(send_all(b), "13 1");
}

CASE(test_a_batch_does_not_exceed_the_receipt_window)
{
    b->r.options.receipt_topic = "r";
    b->r.options.receipt_window = 8;
    put_many(b, 16, "'x'");
    (void)send_all(b);
    assert_int_equal(fake_count(b->r.out, "t"), 1);
    assert_int_equal(strtol(packets, NULL, 10), 8);
}

static int refuse_batches(void *ctx, enum fake_call call)
{
    int *left = ctx;

    return call == FAKE_SEND && (*left)-- > 0 ? POSTBAG_EINVAL : POSTBAG_OK;
}

CASE(test_a_batch_that_the_transport_refuses_is_split)
{
    int refusals = 1;

    b->r.out->decide = refuse_batches;
    b->r.out->decide_ctx = &refusals;
    put_many(b, 16, "'x'");
    assert_string_equal(send_all(b), "4 4 4 4");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
}

CASE(test_compress_deflate_is_rejected_without_zlib)
{
    struct postbag_fault why;

    b->r.options.batch_max = 16;
    b->r.options.compress = "deflate";
    b->w.sim.port.deflate = NULL;
    assert_int_equal(relay_cannot_open(&b->r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "without zlib");
}

/* ---- order of a key ---- */

/* Acknowledges everything in flight, round after round, until nothing is left.
 * Returns the number of messages in each round, such as "3 2 1". */
static const char *rounds(struct bench *b)
{
    static char out[100];
    size_t len = 0;

    b->r.options.key_order = "pipelined";
    for (struct relay *r = bench_up(b); r->out->in_flight > 0;) {
        len += (size_t)snprintf(out + len, sizeof(out) - len, "%s%zu",
            len == 0 ? "" : " ", fake_settle_all(r->out, 0));
        relay_run_ms(r, 10);
    }
    for (size_t i = 0; i < b->r.out->count; i++)
        assert_int_equal(b->r.out->sent[i].seq, i + 1);
    return out;
}

CASE(test_pipelining_waits_for_pubacks_when_the_topic_of_a_key_changes)
{
    put(b, ", key",
        "('a', '', 'k'), ('a', '', 'k'), ('a', '', 'k'), ('b', '', 'k'),"
        " ('b', '', 'k'), ('a', '', 'k')");
    assert_string_equal(rounds(b), "3 2 1");
}

CASE(test_retained_and_coalescing_messages_are_not_pipelined)
{
    put(b, ", key, retain, coalesce",
        "('a', '', 'k', 0, NULL), ('a', 'x', 'k', 1, NULL),"
        " ('a', '', 'k', 0, NULL), ('a', '', 'k', 0, NULL),"
        " ('a', '', 'k', 0, 'c'), ('a', '', 'k', 0, NULL)");
    assert_string_equal(rounds(b), "1 1 2 1 1");
}

CASE(test_a_message_is_not_batched_ahead_of_an_older_message_of_its_key)
{
    put(b, ", key",
        "('t', 'a', NULL), ('other', 'b', 'k'), ('t', 'c', 'k'),"
        " ('t', 'd', NULL)");
    assert_string_equal(send_all(b), "2 1 1");
    assert_string_equal(fake_topics(b->r.out, 0), "t other t");
    assert_int_equal(b->r.out->sent[2].seq, 3);
}

CASE(test_a_batch_does_not_overtake_a_held_message)
{
    b->r.options.retry_base_ms = 300000;
    b->w.sim.random_byte = 0xff;
    b->r.out->refuse_topic = "denied";
    b->r.out->refuse_reason = 0x87;
    put(b, ", key", "('denied', 'a', 'k')");
    assert_string_equal(send_all(b), "1");
    put(b, ", key", "('t', 'b', NULL), ('t', 'c', 'k'), ('t', 'd', 'other')");
    relay_run_ms(&b->r, 2000);
    assert_string_equal(packets, "1 2");
    assert_string_equal(sql_text(b->w.t.app, "SELECT payload, state"
                                             " FROM outbox_held ORDER BY seq"),
        "a|retry c|behind");
}

CASE(test_only_the_message_with_an_oversize_column_becomes_dead)
{
    put(b, ", boot",
        "('t', 'a', NULL), ('t', 'bad', zeroblob(8400000)),"
        " ('t', 'b', NULL)");
    assert_string_equal(send_all(b), "2");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT payload, state, boot IS NULL,"
                             " substr(error, 1, 22) FROM outbox_held"),
        "bad|dead|1|malformed: column boot");
}

CASE(test_a_payload_above_a_mebibyte_is_not_batched)
{
    struct relay *r;

    b->r.options.envelope = "raw";
    b->r.options.window_bytes = b->r.options.max_payload = 16777216;
    b->r.out->auto_settle = 1;
    r = start(b);
    put(b, "", "('t', zeroblob(1100000)), ('t', 'a'), ('t', 'b')");
    relay_run_ms(r, 2000);
    assert_string_equal(packets, "1 2");
}

int main(void)
{
    return run_cases();
}
