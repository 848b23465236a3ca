/* SPDX-License-Identifier: MIT */
/*
 * Tests how a broker profile affects sending. A profile's limits also apply to rows
 * that were put before the profile was set. A profile can also limit the bytes in
 * flight.
 */
#include "sender/sender.h"

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static void put_sql(struct bench *b, const char *columns, const char *values)
{
    sql_run(b->w.t.app, "INSERT INTO outbox(%s) VALUES %s", columns, values);
}

static int64_t dead_of(struct bench *b, const char *error)
{
    return sql_get(b->w.t.app,
        "SELECT count(*) FROM outbox_held WHERE state = 'dead'"
        " AND error LIKE '%%%s%%'",
        error);
}

/* ---- rows that were put before the profile applied ---- */

CASE(test_rows_that_violate_a_new_profile_die_without_being_sent)
{
    put_sql(b, "topic, payload",
        "('1/2/3/4/5/6/7/8', ''), ('1/2/3/4/5/6/7/8/9', ''), ('fine', '')");
    put_sql(b, "topic, payload", "(printf('%.257c', 'x'), '')");
    put_sql(b, "topic, payload", "('last', '')");
    b->r.options.profile = "aws";
    b->r.out->auto_settle = 1;
    relay_run_ms(bench_up(b), 2000);
    assert_string_equal(fake_topics(b->r.out, 0), "1/2/3/4/5/6/7/8 fine last");
    assert_int_equal(
        dead_of(b, "profile aws: topic has more than 7 slashes"), 1);
    assert_int_equal(
        dead_of(b, "profile aws: topic has more than 256 bytes"), 1);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT acked FROM outbox_cursor WHERE lane = 0"),
        5);
}

CASE(test_rows_too_large_for_a_new_profile_die_without_being_sent)
{
    /* The large payload is 64 bytes below the profile's packet limit.  It exceeds
     * that limit once the envelope is added. */
    put_sql(b, "topic, payload, retain",
        "('v1/large', zeroblob(65536 - 64), 0), ('v1/fine', '', 0)");
    b->r.options.profile = "thingsboard";
    b->r.out->auto_settle = 1;
    relay_run_ms(bench_up(b), 2000);
    assert_string_equal(fake_topics(b->r.out, 0), "v1/fine");
    assert_int_equal(dead_of(b, "profile thingsboard: message of"), 1);
}

CASE(test_retained_rows_have_their_own_size_limit)
{
    put_sql(b, "topic, payload, retain",
        "('kept', zeroblob(65536), 1), ('plain', zeroblob(65536), 0)");
    b->r.options.profile = "eventgrid";
    b->r.options.max_payload = 1 << 20;
    b->r.out->auto_settle = 1;
    relay_run_ms(bench_up(b), 2000);
    assert_string_equal(fake_topics(b->r.out, 0), "plain");
    assert_int_equal(dead_of(b, "max_retained is 65536"), 1);
}

/* The row was held before the profile was set. */
CASE(test_held_row_that_violates_a_new_profile_becomes_dead)
{
    struct relay *r;

    put_sql(b, "topic, payload", "('1/2/3/4/5/6/7/8/9', '')");
    b->r.out->auto_settle = 1;
    b->r.out->reason = 0x87;
    r = bench_up(b);
    relay_run_ms(r, 2000);
    assert_int_equal(
        sql_get(b->w.t.app,
            "SELECT count(*) FROM outbox_held WHERE state = 'retry'"),
        1);
    relay_close(r);
    r->out = fake_transport_new();
    r->options.transport = &r->out->base;
    b->r.options.profile = "aws";
    r->out->auto_settle = 1;
    relay_run_ms(bench_up(b), 600000);
    assert_int_equal(r->out->count, 0);
    assert_int_equal(dead_of(b, "profile aws"), 1);
}

/* ---- rows that were put under the profile ---- */

/* The largest message that a put accepts under a broker profile must still fit the
 * profile's packet limit after its MQTT 5 properties are added. */
CASE(test_largest_message_that_a_put_accepts_fits_an_mqtt5_packet)
{
    static char source[256];
    struct relay *r;
    char headers[2000] = "{";

    memset(source, 's', 255);
    for (int i = 0; i < 50; i++)
        (void)snprintf(headers + strlen(headers), 30, "%s\"%02d\":%d",
            i == 0 ? "" : ",", i, i % 10);
    (void)strcat(headers, "}");
    b->r.options.profile = "thingsboard";
    b->r.options.source = source;
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, payload, key, key_version, type,"
        " content_type, headers) SELECT 'v1/', zeroblob(65536 - 1024 - 3 - 300"
        "  - length(h)), k, 9223372036854775807, k, k, h"
        " FROM (SELECT printf('%%.100c', 'k') AS k, '%s' AS h)",
        headers);
    sql_fails(b->w.t.app, "message is larger than 64512 bytes",
        "INSERT INTO outbox(topic, payload, key, key_version, type,"
        " content_type, headers) SELECT topic, CAST(payload || x'00' AS BLOB),"
        " key, key_version, type, content_type, headers FROM outbox");
    relay_run_ms(r, 2000);
    assert_string_equal(fake_topics(r->out, 0), "v1/");
    assert_int_equal(dead_of(b, ""), 0);
}

/* The profile iothub rules out MQTT 5, so a binary payload is sent as base64 in a
 * JSON event.  The largest payload that a put accepts must still fit a packet. */
CASE(test_largest_payload_that_a_put_accepts_fits_as_base64)
{
    static const char put[] =
        "INSERT INTO outbox(topic, payload, key, key_version, type,"
        " content_type, ttl_ms, headers) SELECT 'devices/',"
        " zeroblob((262144 - 1024 - 8 - 312) / 4 * 3 + %d), k,"
        " 9223372036854775807, k, k, 3600000, '{\"a\":\"123\"}'"
        " FROM (SELECT printf('%%.100c', 'k') AS k)";
    static char source[256];
    struct relay *r;

    memset(source, 's', 255);
    b->r.options.profile = "iothub";
    b->r.options.source = source;
    b->r.options.max_payload = 1 << 20;
    b->r.out->link.mqtt_version = 4;
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    sql_run(b->w.t.app, put, 0);
    sql_fails(b->w.t.app, "message is larger than 261120 bytes", put, 1);
    relay_run_ms(r, 2000);
    assert_string_equal(fake_topics(r->out, 0), "devices/");
    assert_int_equal(dead_of(b, ""), 0);
}

/* ---- bytes in flight ---- */

CASE(test_profile_limits_the_packet_bytes_in_flight)
{
    struct relay *r;
    uint64_t packet;
    uint64_t used;

    b->r.options.profile = "eventgrid";
    b->r.options.window = 1000;
    b->r.options.window_bytes = 1 << 20;
    r = bench_up(b);
    for (int i = 0; i < 500; i++)
        put_sql(b, "topic, payload", "('t', zeroblob(99))");
    relay_run_ms(r, 100);
    used = r->out->count;
    packet = r->sender->flow.window.packets / used;
    assert_true(packet > 300);
    /* Bulk may use seven eighths of the profile's 65536 bytes in flight. */
    assert_true(used * packet <= 57344 && (used + 1) * packet > 57344);
    for (int i = 0; i < 500; i++)
        sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, priority)"
                            " VALUES ('u', zeroblob(99), 1)");
    relay_run_ms(r, 100);
    used = r->out->count;
    assert_true(used * packet <= 65536 && (used + 1) * packet > 65536);
    /*
     * Reaching the limit on bytes in flight is not an error. Each PUBACK makes room
     * for one more packet.
     */
    assert_ok(r->err);
    assert_int_equal(r->errors, 0);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 1);
    assert_int_equal(r->out->count, used + 1);
    for (int i = 0; i < 500 && r->out->count < 1000; i++) {
        (void)fake_settle_all(r->out, 0);
        relay_run_ms(r, 1);
    }
    assert_int_equal(r->out->count, 1000);
}

CASE(test_packet_is_sent_alone_if_it_exceeds_the_limit_on_bytes_in_flight)
{
    struct relay *r;

    b->r.options.profile = "eventgrid";
    b->r.options.window_bytes = 1 << 20;
    b->r.options.max_payload = 1 << 20;
    r = bench_up(b);
    put_sql(b, "topic, payload",
        "('small', ''), ('large', zeroblob(100000)), ('next', '')");
    for (int i = 0; i < 3; i++) {
        relay_run_ms(r, 10);
        assert_int_equal(r->out->count, i + 1);
        fake_settle(r->out, (size_t)i, 0);
    }
    assert_string_equal(fake_topics(r->out, 0), "small large next");
}

/* The packets of a lost connection no longer count as bytes in flight. */
CASE(test_count_of_bytes_in_flight_is_reset_by_a_reconnect)
{
    struct relay *r;
    size_t first;

    b->r.options.profile = "eventgrid";
    b->r.options.window_bytes = 1 << 20;
    r = bench_up(b);
    for (int i = 0; i < 20; i++)
        put_sql(b, "topic, payload", "('t', zeroblob(9999))");
    relay_run_ms(r, 10);
    first = r->out->count;
    assert_int_equal(first, 5);
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 10000);
    assert_int_equal(r->out->count, 2 * first);
}

/* ---- IoT Hub ---- */

#define EVENTS "devices/d/messages/events"

static void keep_topic(void *ctx, const struct fake_sent *s)
{
    (void)snprintf(ctx, 200, "%s", s->frame->topic);
}

CASE(test_message_id_is_added_once_to_an_iothub_topic)
{
    /* Each entry has three strings: the topic that is put, the sent topic up to the
     * message id, and the rest of the sent topic after the id. If the last two are
     * NULL, the topic is sent unchanged. */
    static const char *const all[][3] = {
        {EVENTS, EVENTS "/$.mid=", ""},
        {EVENTS "/", EVENTS "/$.mid=", ""},
        {EVENTS "/?a=1", EVENTS "/?a=1&$.mid=", ""},
        {EVENTS "/a=1&", EVENTS "/a=1&$.mid=", ""},
        {EVENTS "/$.middle=1/", EVENTS "/$.middle=1&$.mid=", "/"},
        {EVENTS "/a=1&$.mid=own", NULL, NULL},
        {EVENTS "/?%24.mid=own", NULL, NULL},
        {EVENTS "/raw", NULL, NULL},
    };
    char sent[200];
    char wanted[200];

    b->r.options.profile = "iothub";
    b->r.options.raw_topics = EVENTS "/raw";
    b->r.out->link.mqtt_version = 4;
    b->r.out->auto_settle = 1;
    b->r.out->on_send = keep_topic;
    b->r.out->on_send_ctx = sent;
    (void)bench_up(b);
    for (size_t i = 0; i < COUNT(all); i++) {
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, id)"
            " VALUES ('%s', '', zeroblob(16))",
            all[i][0]);
        relay_run_ms(&b->r, 10);
        if (all[i][1] != NULL)
            (void)snprintf(wanted, sizeof(wanted),
                "%s00000000-0000-0000-0000-000000000000%s", all[i][1],
                all[i][2]);
        assert_string_equal(sent, all[i][1] == NULL ? all[i][0] : wanted);
    }
}

/* On MQTT 3.1.1 the payload is escaped as JSON. A control character then takes
 * six bytes, and a quote takes two. Only the message on the topic "control"
 * grows beyond the size limit. */
CASE(test_text_message_becomes_dead_if_json_escaping_makes_it_too_large)
{
    put_sql(b, "topic, payload",
        "('control', printf('%.30000c', char(1))),"
        " ('quotes', printf('%.30000c', '\"') || printf('%.30000c', '\\'))");
    b->r.options.profile = "aws";
    b->r.out->link.mqtt_version = 4;
    b->r.out->auto_settle = 1;
    relay_run_ms(bench_up(b), 2000);
    assert_string_equal(fake_topics(b->r.out, 0), "quotes");
    assert_int_equal(dead_of(b, "profile aws: message of more than"), 1);
}

int main(void)
{
    return run_cases();
}
