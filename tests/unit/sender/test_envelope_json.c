/* SPDX-License-Identifier: MIT */
/* Tests the envelope for MQTT 3.1.1, where the whole event is one JSON object. */
#include "envelope_fixture.h"

#define CASE(name) \
    CASE_OF( \
        envelope_set_up, envelope_tear_down, struct envelope_fixture *p, name)

/* Returns the type and value at this path of the JSON payload, or "none". */
static const char *json(struct envelope_fixture *p, const char *path)
{
    static char out[300];
    sqlite3_stmt *s = NULL;

    assert_int_equal(sqlite3_prepare_v2(p->t.app,
                         "SELECT json_valid(?1), json_type(?1, ?2) || ' '"
                         " || json_extract(?1, ?2)",
                         -1, &s, NULL),
        SQLITE_OK);
    (void)sqlite3_bind_text(
        s, 1, p->f.payload, (int)p->f.payload_len, SQLITE_STATIC);
    (void)sqlite3_bind_text(s, 2, path, -1, SQLITE_STATIC);
    assert_int_equal(sqlite3_step(s), SQLITE_ROW);
    assert_int_equal(sqlite3_column_int(s, 0), 1);
    (void)snprintf(out, sizeof(out), "%s",
        sqlite3_column_text(s, 1) == NULL
            ? "none"
            : (const char *)sqlite3_column_text(s, 1));
    (void)sqlite3_finalize(s);
    return out;
}

CASE(test_no_header_becomes_the_member_sequenceafter)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, headers",
        "'t', '', '{\"sequenceafter\":\"7\",\"Sequence-After\":\"8\"}'");
    assert_string_equal(json(p, "$.sequenceafter"), "none");
    assert_string_equal(json(p, "$.xsequenceafter"), "text 7");
}

CASE(test_mqtt311_message_is_a_structured_cloud_event)
{
    static const char *const all[][2] = {
        {"$.specversion", "text 1.0"},
        {"$.id", "text 00112233-4455-4677-8899-aabbccddeeff"},
        {"$.source", "text /gw/7"},
        {"$.type", "text com.example.r"},
        {"$.time", "text 2027-01-15T08:00:00.125Z"},
        {"$.sequence",
            "text 000102030405060708090a0b0c0d0e0f-00000000000000000001"},
        {"$.partitionkey", "text 0012"},
        {"$.datacontenttype", "text application/json"},
        {"$.data.on", "true 1"},
        {"$.data_base64", "none"},
        {"$.subject", "text s\"q"},
        {"$.baggage", "none"},
        {"$.no", "none"},
        {"$.n", "integer 7"},
    };

    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4,
        "topic, payload, key, type, content_type, headers",
        "'t', '{\"on\":true}', '0012', 'com.example.r', 'application/json',"
        " '{\"subject\":\"s\\\"q\",\"baggage\":\"b\",\"no\":null,\"n\":7}'");
    for (size_t i = 0; i < COUNT(all); i++)
        assert_string_equal(json(p, all[i][0]), all[i][1]);
    assert_int_equal(p->f.property_count, 0);
    assert_string_equal(p->f.topic, "t");
}

CASE(test_event_includes_the_key_version)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4,
        "topic, payload, key, key_version", "'t', '', 'k', 7");
    assert_string_equal(json(p, "$.keyversion"), "text 7");
    build_frame_ok(
        p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, key", "'t', '', 'k'");
    assert_string_equal(json(p, "$.keyversion"), "none");
}

CASE(test_event_omits_an_empty_key)
{
    build_frame_ok(
        p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, key", "'t', '', ''");
    assert_string_equal(json(p, "$.partitionkey"), "none");
}

CASE(test_replayed_event_has_the_replay_attribute)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload", "'t', ''");
    assert_string_equal(json(p, "$.replay"), "none");
    p->row.is_replay = 1;
    assert_ok(postbag__envelope_build(&p->e, &p->row, 4, &p->now, &p->f));
    assert_string_equal(json(p, "$.replay"), "true 1");
}

CASE(test_time_header_overrides_the_put_time)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, headers",
        "'t', '', '{\"time\":\"2026-01-01T00:00:00Z\"}'");
    assert_string_equal(json(p, "$.time"), "text 2026-01-01T00:00:00Z");
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, headers",
        "'t', '', '{\"time\":null}'");
    assert_string_equal(json(p, "$.time"), "text 2027-01-15T08:00:00.125Z");
}

/* CloudEvents allows only letters and digits in attribute names. So the headers
 * response_topic and correlation_data lose their underscores. */
CASE(test_response_topic_and_correlation_data_become_attributes)
{
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, headers",
        "'t', '', '{\"response_topic\":\"re/1\","
        " \"correlation_data\":\"abc\"}'");
    assert_string_equal(json(p, "$.responsetopic"), "text re/1");
    assert_string_equal(json(p, "$.correlationdata"), "text abc");
    assert_string_equal(json(p, "$.correlationdatahex"), "none");
    assert_string_equal(json(p, "$.response_topic"), "none");
    assert_string_equal(json(p, "$.correlation_data"), "none");
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, headers",
        "'t', '', '{\"correlation_data_hex\":\"00ff\"}'");
    assert_string_equal(json(p, "$.correlationdatahex"), "text 00ff");
    assert_string_equal(json(p, "$.correlationdata"), "none");
    assert_string_equal(json(p, "$.correlation_data_hex"), "none");
}

CASE(test_ttl_becomes_the_expirytime_attribute)
{
    static const struct {
        const char *columns, *values, *expiry;
    } all[] = {
        {"topic, payload, ttl_ms", "'t', '', 60000",
            "text 2027-01-15T08:01:00.125Z"},
        {"topic, payload", "'t', ''", "none"},
        {"topic, payload, ttl_ms", "'t', '', 9223372036854775807", "none"},
        {"topic, payload, headers",
            "'t', '', '{\"expirytime\":\"2030-01-01T00:00:00Z\"}'",
            "text 2030-01-01T00:00:00Z"},
        {"topic, payload, ttl_ms, headers",
            "'t', '', 60000, '{\"expirytime\":\"2030-01-01T00:00:00Z\"}'",
            "text 2030-01-01T00:00:00Z"},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        build_frame_ok(
            p, ENVELOPE_CLOUDEVENTS, 4, all[i].columns, all[i].values);
        assert_string_equal(json(p, "$.expirytime"), all[i].expiry);
    }
    /* A row that was put before the clock was set has no expiry time. */
    build_frame_ok(
        p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, ttl_ms", "'t', '', 5");
    p->row.created_ms = 60000;
    assert_ok(postbag__envelope_build(&p->e, &p->row, 4, &p->now, &p->f));
    assert_string_equal(json(p, "$.expirytime"), "none");
}

/* Builds the event of a row that was put a minute ago, before the clock was set.
 * Every byte of the row's boot id is 7, so a test can choose whether the current
 * boot is the same one. */
static void build_old_row(struct envelope_fixture *p, const char *headers)
{
    build_frame_ok(
        p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, ttl_ms, headers", headers);
    p->row.created_ms = 5000;
    p->row.mono_ms = 5000;
    memset(p->row.boot, 7, sizeof(p->row.boot));
    p->now.mono_ms = 65000;
    assert_ok(postbag__envelope_build(&p->e, &p->row, 4, &p->now, &p->f));
}

CASE(test_event_time_is_corrected_or_omitted_if_the_clock_was_not_set)
{
    memset(p->now.boot, 7, sizeof(p->now.boot));
    p->now.wall_ms = INT64_C(1800000060125);
    build_old_row(p, "'t', '', 30000, NULL");
    assert_string_equal(json(p, "$.time"), "text 2027-01-15T08:00:00.125Z");
    assert_string_equal(
        json(p, "$.expirytime"), "text 2027-01-15T08:00:30.125Z");
    assert_string_equal(json(p, "$.timequality"), "none");
    p->now.wall_ms = 65000;
    build_old_row(p, "'t', '', 30000, NULL");
    assert_string_equal(json(p, "$.time"), "none");
    assert_string_equal(json(p, "$.expirytime"), "none");
    assert_string_equal(json(p, "$.timequality"), "text unset");
    build_old_row(p, "'t', '', 30000, '{\"time\":\"2026-01-01T00:00:00Z\"}'");
    assert_string_equal(json(p, "$.time"), "text 2026-01-01T00:00:00Z");
    assert_string_equal(json(p, "$.timequality"), "none");
    build_old_row(p, "'t', '', 30000, '{\"timequality\":\"bad\"}'");
    assert_string_equal(json(p, "$.timequality"), "text bad");
}

/* Checks the event's data and content type for many payloads, which are put with
 * and without a content type. */
CASE(test_payload_can_be_recovered_from_the_event)
{
#define JSON "'application/json'"
#define TEXT "'text/plain'"
#define NONE "NULL"
    static const struct {
        const char *type, *payload, *path, *value, *said;
    } all[] = {
        {NONE, "'plain text'", "$.data", "text plain text", "text text/plain"},
        {NONE, "'007'", "$.data", "text 007", "text text/plain"},
        {NONE, "'a\"b\\c'", "$.data", "text a\"b\\c", "text text/plain"},
        {NONE, "'42'", "$.data", "integer 42", "none"},
        {NONE, "'\"q\"'", "$.data", "text q", "none"},
        {NONE, "x'0a31'", "$.data", "text \n1", "text text/plain"},
        {NONE, "x'3520'", "$.data", "text 5 ", "text text/plain"},
        {NONE, "'true' || char(13)", "$.data", "text true\r",
            "text text/plain"},
        {NONE, "char(9) || '\"q\"'", "$.data", "text \t\"q\"",
            "text text/plain"},
        {NONE, "'\" q \"'", "$.data", "text  q ", "none"},
        {NONE, "' [1, 2] '", "$.data", "array [1,2]", "none"},
        {NONE, "char(10) || '{ }'", "$.data", "object {}", "none"},
        {JSON, "' 42 '", "$.data", "integer 42", "text application/json"},
        {NONE, "x'7B7D'", "$.data", "object {}", "none"},
        {NONE, "x'00ff'", "$.data_base64",
            "text AP8=", "text application/octet-stream"},
        {NONE, "x'61006200'", "$.data_base64",
            "text YQBiAA==", "text application/octet-stream"},
        {NONE, "''", "$.data", "none", "none"},
        {NONE, "x''", "$.data_base64", "none", "none"},
        {TEXT, "'42'", "$.data", "text 42", "text text/plain"},
        {TEXT, "'\"q\"'", "$.data", "text \"q\"", "text text/plain"},
        {TEXT, "'{}'", "$.data", "text {}", "text text/plain"},
        {TEXT, "''", "$.data", "none", "text text/plain"},
        {TEXT, "x'ff'", "$.data_base64", "text /w==", "text text/plain"},
        {JSON, "'42'", "$.data", "integer 42", "text application/json"},
        {JSON, "'1.500'", "$.data", "real 1.5", "text application/json"},
        {JSON, "'null'", "$.data_base64", "none", "text application/json"},
        {JSON, "'{\"on\": true }'", "$.data", "object {\"on\":true}",
            "text application/json"},
        {JSON, "'oops'", "$.data_base64",
            "text b29wcw==", "text application/json"},
        {JSON, "x'fffefd'", "$.data_base64", "text //79",
            "text application/json"},
        {"'Text/JSON ;charset=utf-8'", "'42'", "$.data", "integer 42",
            "text Text/JSON ;charset=utf-8"},
        {"'application/x+JSON'", "'42'", "$.data", "integer 42",
            "text application/x+JSON"},
        {"'application/jsonl'", "'42'", "$.data", "text 42",
            "text application/jsonl"},
        {"'json'", "'42'", "$.data", "text 42", "text json"},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        char values[100];

        (void)snprintf(
            values, sizeof(values), "'t', %s, %s", all[i].payload, all[i].type);
        build_frame_ok(
            p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, content_type", values);
        assert_string_equal(json(p, all[i].path), all[i].value);
        assert_string_equal(json(p, "$.datacontenttype"), all[i].said);
    }
}

/* A JSON payload is embedded with its numbers, escapes and duplicate names
 * unchanged.  Only the whitespace between tokens is removed. */
CASE(test_json_payload_is_embedded_with_its_tokens_unchanged)
{
    static const char data[] = "\"data\":{\"b\":1.50e+07,\"a\":\"\\u00e9/\","
                               "\"b\":12345678901234567890}}";

    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload",
        "'t', ' {\"b\" : 1.50e+07, \"a\":\"\\u00e9/\",\n"
        "\"b\":12345678901234567890 } '");
    assert_non_null(
        memmem(p->f.payload, p->f.payload_len, data, sizeof(data) - 1));
}

CASE(test_large_binary_payload_is_encoded_completely)
{
    build_frame_ok(
        p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload", "'t', zeroblob(65536)");
    assert_in_range(p->f.payload_len, 87384 + 100, 87384 + 500);
    assert_non_null(
        memmem(p->f.payload, p->f.payload_len, "AAAAAAAAAA==\"", 13));
}

CASE(test_key_or_type_that_is_not_utf8_is_refused)
{
    static const char *const columns[] = {"key", "type"};

    for (size_t i = 0; i < COUNT(columns); i++) {
        char names[40];

        (void)snprintf(names, sizeof(names), "topic, payload, %s", columns[i]);
        assert_int_equal(build_frame(p, ENVELOPE_CLOUDEVENTS, 4, names,
                             "'t', '', CAST(x'ff' AS TEXT)"),
            POSTBAG_EINVAL);
        assert_has(p->db.fault.text, "not UTF-8");
    }
}

/* The numbers in these headers become strings in the event, as they do on MQTT 5.
 * Booleans keep their type. */
CASE(test_numeric_headers_become_string_attributes)
{
    static const char *const all[][2] = {
        {"$.xtime", "text Inf"},
        {"$.xexpirytime", "true 1"},
        {"$.responsetopic", "text 1.5"},
        {"$.correlationdata", "text -2"},
        {"$.correlationdatahex", "text 12"},
        {"$.most", "text Inf"},
        {"$.least", "text -Inf"},
        {"$.on", "true 1"},
        {"$.off", "false 0"},
        {"$.word", "text true"},
    };

    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, headers",
        "'t', '', '{\"time\":1e400,\"expirytime\":true,\"response_topic\":1.5,"
        "\"correlation_data\":-2,\"correlation_data_hex\":12,\"most\":1e400,"
        "\"least\":-1e400,\"on\":true,\"off\":false,\"word\":\"true\"}'");
    for (size_t i = 0; i < COUNT(all); i++)
        assert_string_equal(json(p, all[i][0]), all[i][1]);
}

/* The header `baggage` is removed even if it is repeated or its name is escaped. */
CASE(test_baggage_header_is_not_sent)
{
    sql_run(p->t.app, "DROP TRIGGER outbox_check");
    build_frame_ok(p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, headers",
        "'t', '', '{\"baggage\":\"secret\",\"a\":1,\"baggage\":\"secret\","
        "\"\\u0062aggage\":\"secret\"}'");
    assert_string_equal(json(p, "$.a"), "integer 1");
    assert_null(memmem(p->f.payload, p->f.payload_len, "secret", 6));
}

/* The envelope must check the headers itself, although a trigger checks each new
 * row. A writer may bypass that trigger, and SQLite's JSON check accepts text that
 * is not valid UTF-8. */
CASE(test_headers_with_malformed_json_or_invalid_utf8_are_refused)
{
    static const struct {
        const char *headers, *part;
    } all[] = {
        {"'{\"a\":'", "malformed: malformed JSON"},
        {"'{\"a\":\"\\ud800\"}'", "not UTF-8"},
        {"CAST(x'7b2261223a22ff227d' AS TEXT)", "not UTF-8"},
    };

    sql_run(p->t.app, "DROP TRIGGER outbox_check");
    for (size_t i = 0; i < 2 * COUNT(all); i++) {
        char values[80];

        (void)snprintf(
            values, sizeof(values), "'t', '', %s", all[i / 2].headers);
        assert_int_equal(build_frame(p, ENVELOPE_CLOUDEVENTS, 4 + i % 2,
                             "topic, payload, headers", values),
            POSTBAG_EINVAL);
        assert_has(p->db.fault.text, all[i / 2].part);
    }
}

static int stop(void *arg)
{
    (void)arg;
    return 1;
}

CASE(test_sqlite_interrupt_gives_eagain_instead_of_refusing_the_row)
{
    for (unsigned version = 4; version <= 5; version++) {
        build_frame_ok(p, ENVELOPE_CLOUDEVENTS, version,
            "topic, payload, headers", "'t', '', '{\"a\":\"1\"}'");
        sqlite3_progress_handler(p->db.handle, 1, stop, NULL);
        assert_int_equal(
            postbag__envelope_build(&p->e, &p->row, version, &p->now, &p->f),
            POSTBAG_EAGAIN);
        sqlite3_progress_handler(p->db.handle, 0, NULL, NULL);
    }
}

CASE(test_attributes_with_invalid_values_get_an_x_prefix)
{
    static const char *const all[][3] = {
        {"dataschema", "https://example.com/a", "$.dataschema"},
        {"dataschema", "/relative", "$.xdataschema"},
        {"dataschema", "example.com/a", "$.xdataschema"},
        {"dataschema", "urn:with blank", "$.xdataschema"},
        {"subject", "", "$.xsubject"},
        {"expirytime", "2030-02-30T00:00:00Z", "$.xexpirytime"},
    };
    char text[100];

    for (size_t i = 0; i < COUNT(all); i++) {
        (void)snprintf(text, sizeof(text), "'t', '', '{\"%s\":\"%s\"}'",
            all[i][0], all[i][1]);
        build_frame_ok(
            p, ENVELOPE_CLOUDEVENTS, 4, "topic, payload, headers", text);
        (void)snprintf(text, sizeof(text), "text %s", all[i][1]);
        assert_string_equal(json(p, all[i][2]), text);
    }
}

int main(void)
{
    return run_cases();
}
