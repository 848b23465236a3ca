/* SPDX-License-Identifier: MIT */
/* Tests the MQTT 5 properties of a message, and rows that cannot be sent. */
#include "envelope_fixture.h"

#define CASE(name) \
    CASE_OF( \
        envelope_set_up, envelope_tear_down, struct envelope_fixture *p, name)

/* Returns the frame's user properties as "name=value name=value". */
static const char *properties(const struct envelope_fixture *p)
{
    static char out[2000];
    size_t used = 0;

    out[0] = '\0';
    for (size_t i = 0; i < p->f.property_count; i++)
        used += (size_t)snprintf(out + used, sizeof(out) - used, "%s%s=%s",
            i == 0 ? "" : " ", p->f.properties[i].name,
            p->f.properties[i].value);
    return out;
}

/* ---- MQTT 5 ---- */

#define ATTRIBUTES \
    "specversion=1.0 id=00112233-4455-4677-8899-aabbccddeeff source=/gw/7 "

CASE(test_mqtt5_sends_the_attributes_as_user_properties)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5,
        "topic, payload, key, key_version, type, content_type, headers,"
        " retain",
        "'a/b', x'0001', '0012', 3, 'com.example.r', 'text/x',"
        " '{\"traceparent\":\"00-1\", \"n\": 5, \"no\": null,"
        "   \"on\": true, \"off\": false}', 1");
    assert_string_equal(properties(p),
        "traceparent=00-1 n=5 on=true off=false " ATTRIBUTES
        "type=com.example.r time=2027-01-15T08:00:00.125Z"
        " sequence=000102030405060708090a0b0c0d0e0f-"
        "00000000000000000001 partitionkey=0012 keyversion=3");
    assert_string_equal(p->f.topic, "a/b");
    assert_int_equal(p->f.payload_len, 2);
    assert_memory_equal(p->f.payload, "\0\1", 2);
    assert_string_equal(p->f.content_type, "text/x");
    assert_int_equal(p->f.retain, 1);
    assert_int_equal(p->f.is_text, 0);
}

CASE(test_minimal_row_gets_the_required_cloudevents_attributes_on_mqtt5)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload", "'t', 'text'");
    assert_string_equal(properties(p),
        ATTRIBUTES "type=postbag.message time=2027-01-15T08:00:00.125Z"
                   " sequence=000102030405060708090a0b0c0d0e0f-"
                   "00000000000000000001");
    assert_null(p->f.content_type);
    assert_null(p->f.response_topic);
    assert_int_equal(p->f.correlation_len, 0);
    assert_int_equal(p->f.is_text, 1);
}

CASE(test_empty_key_is_omitted_on_mqtt5)
{
    build_frame_ok(
        p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload, key", "'t', '', ''");
    assert_null(strstr(properties(p), "partitionkey"));
}

CASE(test_replayed_message_has_the_replay_property_on_mqtt5)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload", "'t', ''");
    assert_null(strstr(properties(p), "replay="));
    p->row.is_replay = 1;
    assert_ok(postbag__envelope_build(&p->e, &p->row, 5, &p->now, &p->f));
    assert_int_equal(strncmp(properties(p), "replay=true " ATTRIBUTES,
                         sizeof("replay=true " ATTRIBUTES) - 1),
        0);
    build_frame_ok(p, ENVELOPE_MINIMAL, 5, "topic, payload", "'t', ''");
    p->row.is_replay = 1;
    assert_ok(postbag__envelope_build(&p->e, &p->row, 5, &p->now, &p->f));
    assert_string_equal(
        properties(p), "replay=true id=00112233-4455-4677-8899-aabbccddeeff");
}

CASE(test_time_header_overrides_the_put_time_on_mqtt5)
{
    const char *time;

    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload, headers",
        "'t', '', '{\"time\":\"2026-01-01T00:00:00Z\"}'");
    time = strstr(properties(p), "time=");
    assert_non_null(time);
    assert_int_equal(strncmp(time, "time=2026-01-01T00:00:00Z ", 26), 0);
    assert_null(strstr(time + 1, "time="));
    /* The next row has no time header, so it gets the time of its put. */
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload", "'t', ''");
    assert_has(properties(p), " time=2027-01-15T08:00:00.125Z ");
}

/* Builds the frame of a row that was put during boot 7, before the clock was set.
 * `boot` and wall_ms are the boot id and the wall clock when the frame is built.
 * Returns the property `time`, or else `timequality`, as "name=value". */
static const char *time_of_old_row(
    struct envelope_fixture *p, int boot, int64_t wall_ms, const char *headers)
{
    static char out[100];
    const char *at;

    build_frame_ok(
        p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload, headers", headers);
    p->row.created_ms = 5000;
    p->row.mono_ms = 5000;
    memset(p->row.boot, 7, sizeof(p->row.boot));
    memset(p->now.boot, boot, sizeof(p->now.boot));
    p->now.mono_ms = 65000;
    p->now.wall_ms = wall_ms;
    assert_ok(postbag__envelope_build(&p->e, &p->row, 5, &p->now, &p->f));
    at = strstr(properties(p), "time");
    (void)snprintf(out, sizeof(out), "%.*s", (int)strcspn(at, " "), at);
    return out;
}

CASE(test_time_is_corrected_or_omitted_if_the_clock_was_unset_at_the_put)
{
    static const int64_t today_ms = INT64_C(1800000060125);

    assert_string_equal(time_of_old_row(p, 7, today_ms, "'t', '', NULL"),
        "time=2027-01-15T08:00:00.125Z");
    assert_null(strstr(properties(p), "timequality"));
    assert_string_equal(
        time_of_old_row(p, 7, 65000, "'t', '', NULL"), "timequality=unset");
    assert_null(strstr(properties(p), "time="));
    assert_string_equal(
        time_of_old_row(p, 8, today_ms, "'t', '', NULL"), "timequality=unset");
    assert_string_equal(
        time_of_old_row(p, 8, today_ms, "'t', '', '{\"time\":\"mine\"}'"),
        "time=mine");
    assert_null(strstr(properties(p), "timequality"));
    assert_string_equal(
        time_of_old_row(p, 8, today_ms, "'t', '', '{\"timequality\":\"bad\"}'"),
        "timequality=bad");
    assert_null(strstr(properties(p), "unset"));
}

CASE(test_time_from_an_unsynchronized_clock_is_marked_unsynced)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5,
        "topic, payload, created_ms, boot",
        "'t', '', 1800000000125, zeroblob(9)");
    assert_non_null(strstr(
        properties(p), "time=2027-01-15T08:00:00.125Z timequality=unsynced"));
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5,
        "topic, payload, created_ms, boot",
        "'t', '', 1800000000125, zeroblob(16)");
    assert_null(strstr(properties(p), "timequality"));
}

CASE(test_response_topic_and_correlation_data_use_mqtt5_fields)
{
    build_frame_ok(p, ENVELOPE_RAW, 5, "topic, payload, headers",
        "'t', '', '{\"response_topic\":\"re/1\","
        " \"correlation_data\":\"abc\"}'");
    assert_string_equal(p->f.response_topic, "re/1");
    assert_int_equal(p->f.correlation_len, 3);
    assert_memory_equal(p->f.correlation, "abc", 3);
    assert_int_equal(p->f.property_count, 0);
    build_frame_ok(p, ENVELOPE_RAW, 5, "topic, payload, headers",
        "'t', '', '{\"correlation_data_hex\":\"00ff7a\"}'");
    assert_int_equal(p->f.correlation_len, 3);
    assert_memory_equal(p->f.correlation, "\0\xff\x7a", 3);
    assert_null(p->f.response_topic);
}

CASE(test_baggage_header_is_not_sent_on_mqtt5)
{
    build_frame_ok(p, ENVELOPE_RAW, 5, "topic, payload, headers",
        "'t', '', '{\"baggage\":\"user=1\",\"subject\":\"s\"}'");
    assert_string_equal(properties(p), "subject=s");
}

CASE(test_minimal_envelope_adds_only_the_id)
{
    build_frame_ok(p, ENVELOPE_MINIMAL, 5, "topic, payload, key, type",
        "'t', 'p', 'k', 'y'");
    assert_string_equal(
        properties(p), "id=00112233-4455-4677-8899-aabbccddeeff");
    build_frame_ok(p, ENVELOPE_MINIMAL, 4, "topic, payload", "'t', 'plain'");
    assert_int_equal(p->f.property_count, 0);
    assert_memory_equal(p->f.payload, "plain", 5);
}

CASE(test_raw_envelope_adds_nothing_to_the_message)
{
    for (unsigned version = 4; version <= 5; version++) {
        build_frame_ok(p, ENVELOPE_RAW, version, "topic, payload, key, type",
            "'t', 'plain', 'k', 'y'");
        assert_int_equal(p->f.property_count, 0);
        assert_int_equal(p->f.payload_len, 5);
        assert_memory_equal(p->f.payload, "plain", 5);
    }
}

CASE(test_same_row_gives_the_same_bytes_at_a_later_time)
{
    for (unsigned version = 4; version <= 5; version++) {
        char first[2000];
        size_t len;

        build_frame_ok(p, ENVELOPE_CLOUDEVENTS, version,
            "topic, payload, key, ttl_ms, headers",
            "'t', 'p', 'k', 60000, '{\"a\":\"1\",\"response_topic\":\"r\"}'");
        len = p->f.payload_len;
        assert_true(len < sizeof(first) / 2);
        (void)snprintf(first, sizeof(first), "%.*s%s", (int)len,
            (const char *)p->f.payload, properties(p));
        /* Build the same row again half a minute later. */
        p->now.wall_ms = INT64_C(1800000030000);
        assert_ok(
            postbag__envelope_build(&p->e, &p->row, version, &p->now, &p->f));
        assert_int_equal(p->f.payload_len, len);
        assert_memory_equal(p->f.payload, first, len);
        assert_string_equal(properties(p), first + len);
        assert_int_equal(p->f.retain, 0);
    }
}

/* ---- the remaining TTL ---- */

static uint32_t expiry_at(struct envelope_fixture *p, int64_t wall_ms)
{
    p->now.wall_ms = wall_ms;
    assert_ok(postbag__envelope_build(&p->e, &p->row, 5, &p->now, &p->f));
    return p->f.expiry_s;
}

CASE(test_message_expiry_interval_is_the_remaining_ttl)
{
    const int64_t put = INT64_C(1800000000125);

    for (enum envelope_kind kind = 0; kind <= ENVELOPE_RAW; kind++) {
        build_frame_ok(p, kind, 5, "topic, payload, ttl_ms", "'t', '', 60000");
        assert_int_equal(expiry_at(p, put), 60);
        assert_int_equal(expiry_at(p, put + 1), 60);
        assert_int_equal(expiry_at(p, put + 1000), 59);
        assert_int_equal(expiry_at(p, put + 59500), 1);
        /* After the TTL, the interval is 1, because 0 would mean no expiry. */
        assert_int_equal(expiry_at(p, put + 60000), 1);
        assert_int_equal(expiry_at(p, put + 999999), 1);
    }
}

CASE(test_message_expiry_interval_is_capped_at_32_bits)
{
    build_frame_ok(p, ENVELOPE_RAW, 5, "topic, payload, ttl_ms",
        "'t', '', 9223372036854775807");
    assert_int_equal(expiry_at(p, 0), 0);
    build_frame_ok(p, ENVELOPE_RAW, 5, "topic, payload, ttl_ms",
        "'t', '', 9223372036854775806");
    assert_int_equal(expiry_at(p, 0), UINT32_MAX);
    build_frame_ok(p, ENVELOPE_RAW, 5, "topic, payload, ttl_ms", "'t', '', 1");
    assert_int_equal(expiry_at(p, 0), 1);
}

CASE(test_message_without_a_ttl_has_no_expiry_interval)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload", "'t', ''");
    assert_int_equal(expiry_at(p, INT64_C(1900000000000)), 0);
}

/* ---- rows that cannot be sent ---- */

CASE(test_headers_that_mqtt5_cannot_carry_are_refused)
{
    static const struct {
        const char *headers, *part;
    } all[] = {
        {"json_object('a', printf('%.*c', 65536, 'x'))", "65535 bytes"},
        {"(WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n"
         " WHERE i < 70) SELECT json_group_object('h' || i, '1') FROM n)",
            "64 user properties"},
        {"'{\"correlation_data_hex\":\"abc\"}'", "odd length"},
        {"'{\"correlation_data_hex\":\"0G\"}'", "not hex"},
        {"json_object('correlation_data', printf('%.*c', 65536, 'x'))",
            "65535 bytes"},
        {"json_object('correlation_data_hex', printf('%.*c', 131072, '0'))",
            "65535 bytes"},
        {"json_object('response_topic', printf('%.*c', 65536, 'x'))",
            "65535 bytes"},
        {"'{\"response_topic\":\"\"}'", "response_topic is empty"},
        {"'{\"response_topic\":\"a/#\"}'", "+ or #"},
        {"'{\"response_topic\":\"a/+\"}'", "+ or #"},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        char values[300];

        (void)snprintf(values, sizeof(values), "'t', '', %s", all[i].headers);
        assert_int_equal(build_frame(p, ENVELOPE_CLOUDEVENTS, 5,
                             "topic, payload, headers", values),
            POSTBAG_EINVAL);
        assert_has(p->db.fault.text, all[i].part);
    }
}

/* The schema rejects these topics, but a damaged table may contain them. */
CASE(test_empty_or_wildcard_topic_is_refused)
{
    static const char *const topics[] = {"", "t+u", "t/#"};

    build_frame_ok(p, ENVELOPE_RAW, 5, "topic, payload", "'t', ''");
    for (size_t i = 0; i < COUNT(topics); i++) {
        p->row.topic = topics[i];
        p->row.topic_len = strlen(topics[i]);
        assert_int_equal(
            postbag__envelope_build(&p->e, &p->row, 5, &p->now, &p->f),
            POSTBAG_EINVAL);
        assert_has(p->db.fault.text, "topic is empty, or has + or #");
    }
}

CASE(test_header_with_a_reserved_name_is_refused)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload", "'t', ''");
    p->row.headers = "{\"a\":\"b\",\"id\":\"another\"}";
    assert_int_equal(postbag__envelope_build(&p->e, &p->row, 5, &p->now, &p->f),
        POSTBAG_EINVAL);
    assert_has(p->db.fault.text, "the name of one of our attributes");
}

CASE(test_header_names_a_predecessor_only_beside_a_foreign_sequence)
{
    static const char *const all[][2] = {
        {"{\"sequenceafter\":\"7\"}", "xsequenceafter=7"},
        {"{\"postbag.forwarded\":\"\",\"0:sequenceafter\":\"7\"}",
            "xsequenceafter=7"},
        {"{\"postbag.forwarded\":\"\",\"0:sequence\":\"s\","
         "\"1:sequenceafter\":\"7\"}",
            "sequence=s sequenceafter=7"}};

    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload", "'t', ''");
    for (size_t i = 0; i < COUNT(all); i++) {
        p->row.headers = all[i][0];
        assert_ok(postbag__envelope_build(&p->e, &p->row, 5, &p->now, &p->f));
        assert_has(properties(p), all[i][1]);
    }
}

/*
 * A trigger rejects these headers at the INSERT. The relay must still check
 * them, because a writer may have dropped the trigger.
 */
CASE(test_headers_that_are_not_a_json_object_are_refused)
{
    static const char *const all[] = {"5", "\"a\"", "[1,2]", " \t[", ""};

    for (size_t i = 0; i < COUNT(all); i++) {
        for (unsigned version = 4; version <= 5; version++) {
            build_frame_ok(p, ENVELOPE_CLOUDEVENTS, version,
                "topic, payload, headers", "'t', '', ' {\"a\":\"b\"}'");
            p->row.headers = all[i];
            assert_int_equal(postbag__envelope_build(
                                 &p->e, &p->row, version, &p->now, &p->f),
                POSTBAG_EINVAL);
            assert_has(p->db.fault.text, "headers are not a JSON object");
        }
    }
}

/* If a payload has a CloudEvents content type, a receiver reads the payload as
 * the whole event and ignores Postbag's attributes. So such a content type is
 * allowed only with the raw envelope, which has no attributes. */
CASE(test_cloudevents_payload_is_refused_in_a_cloudevents_envelope)
{
    static const char *const types[] = {"application/cloudevents",
        "Application/CloudEvents+json", "application/cloudevents-batch+json"};

    for (size_t i = 0; i < COUNT(types); i++) {
        for (unsigned version = 4; version <= 5; version++) {
            char values[100];

            (void)snprintf(values, sizeof(values), "'t', '{}', '%s'", types[i]);
            assert_int_equal(build_frame(p, ENVELOPE_CLOUDEVENTS, version,
                                 "topic, payload, content_type", values),
                POSTBAG_EINVAL);
            assert_has(p->db.fault.text, "envelope raw");
            build_frame_ok(p, ENVELOPE_RAW, version,
                "topic, payload, content_type", values);
            assert_string_equal(p->f.content_type, types[i]);
        }
    }
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 5, "topic, payload, content_type",
        "'t', '', 'application/cloud'");
}

CASE(test_content_type_that_mqtt_cannot_carry_is_refused)
{
    assert_int_equal(
        build_frame(p, ENVELOPE_RAW, 5, "topic, payload, content_type",
            "'t', '', printf('%.*c', 65536, 'x')"),
        POSTBAG_EINVAL);
    assert_has(p->db.fault.text, "content_type");
}

/* ---- general ---- */

CASE(test_text_that_is_not_utf8_is_not_marked_as_text)
{
    build_frame_ok(
        p, ENVELOPE_RAW, 5, "topic, payload", "'t', CAST(x'ff' AS TEXT)");
    assert_int_equal(p->f.is_text, 0);
    assert_int_equal(p->f.payload_len, 1);
}

/* Validates `name` as the value of the option `envelope`, and applies it to `e` if
 * it is valid.  Returns the result of the validation. */
static int use_kind(struct envelope *e, const char *name)
{
    static struct postbag_config config = {
        .raw_topics = "", .compress = "none"};
    static const struct sender_context ctx = {.config = &config};
    struct postbag_fault why = {0};
    int err;

    config.envelope = name;
    err = postbag__envelope_check_options(&config, &why);
    if (err == POSTBAG_OK)
        postbag__envelope_use_options(e, &ctx);
    return err;
}

CASE(test_envelope_option_selects_the_kind_by_name)
{
    struct envelope e = {.kind = ENVELOPE_RAW};

    assert_ok(use_kind(&e, "cloudevents"));
    assert_int_equal(e.kind, ENVELOPE_CLOUDEVENTS);
    assert_ok(use_kind(&e, "minimal"));
    assert_int_equal(e.kind, ENVELOPE_MINIMAL);
    assert_ok(use_kind(&e, "raw"));
    assert_int_equal(e.kind, ENVELOPE_RAW);
    assert_int_equal(use_kind(&e, "RAW"), POSTBAG_EINVAL);
}

CASE(test_missing_stream_id_is_reported_as_corruption)
{
    sql_run(p->t.app, "DELETE FROM outbox_meta WHERE key = 'stream'");
    assert_int_equal(postbag__envelope_open(&p->e, &p->db), POSTBAG_ECORRUPT);
}

CASE(test_frame_size_is_an_upper_bound_of_the_packet_size)
{
    const struct postbag_property property = {"name", "value"};
    const struct postbag_frame f = {
        .topic = "topic",
        .payload = "payload",
        .payload_len = 7,
        .content_type = "ct",
        .response_topic = "re",
        .correlation = "co",
        .correlation_len = 2,
        .properties = &property,
        .property_count = 1,
    };

    /*
     * The packet has 48 bytes: header 1 + 1, topic 2 + 5, packet id 2, property
     * length 1, content type 3 + 2, response topic 3 + 2, correlation data 3 +
     * 2, user property 1 + 2 + 4 + 2 + 5, and payload 7.
     */
    assert_in_range(postbag__frame_size(&f), 48, 48 + 30);
}

int main(void)
{
    return run_cases();
}
