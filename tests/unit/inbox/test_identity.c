/* SPDX-License-Identifier: MIT */
/*
 * Tests how the id of an incoming command is found. It can be in a user property,
 * the Correlation Data, the JSON payload or the topic.
 */
#include "temp_db.h"

#include <string.h>

#include "inbox/identity/identity.h"
#include "postbag/linux.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

struct world {
    struct temp_db t;
    struct identifier *identifier;
};

static void open_with(struct world *w, const char *places, const char *nameless)
{
    postbag__identifier_close(w->identifier);
    assert_int_equal(postbag__identifier_open(&w->identifier, &w->t.db,
                         postbag_linux_port(), places, nameless, 0),
        POSTBAG_OK);
}

static int set_up(void **state)
{
    struct world *w = calloc(1, sizeof(*w));

    temp_db_open(&w->t);
    open_with(w, "cloudevents,id,correlation,json:$.id", "dead");
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    postbag__identifier_close(w->identifier);
    temp_db_close(&w->t);
    free(w);
    return 0;
}

static struct identity identify(void **state, const struct postbag_frame *f)
{
    struct world *w = *state;
    struct identity out;

    assert_int_equal(postbag__identify(w->identifier, f, &out), POSTBAG_OK);
    return out;
}

/* Returns a frame on the topic "cmd" with this payload. */
static struct postbag_frame frame(const char *payload)
{
    struct postbag_frame f = {
        .topic = "cmd", .payload = payload, .payload_len = strlen(payload)};

    return f;
}

static void expect_text(const struct identity *i, const char *id)
{
    assert_int_equal(i->found, 1);
    assert_int_equal(i->id_is_text, 1);
    assert_int_equal(i->id_len, strlen(id));
    assert_memory_equal(i->id, id, i->id_len);
}

CASE(test_id_property_is_preferred_to_correlation_data_and_payload)
{
    const struct postbag_property p[] = {
        {"source", "/scada"}, {"id", "p-1"}, {"id", "p-2"}};
    struct postbag_frame f = frame("{\"id\":\"j-1\"}");
    struct identity i;

    f.properties = p;
    f.property_count = 3;
    f.correlation = "c-1";
    f.correlation_len = 3;
    i = identify(state, &f);
    expect_text(&i, "p-1");
    assert_string_equal(i.source, "/scada");
}

CASE(test_correlation_data_is_preferred_to_an_id_in_the_payload)
{
    struct postbag_frame f = frame("{\"id\":\"j-1\",\"source\":\"/x\"}");
    struct identity i;

    f.correlation = "c\0d";
    f.correlation_len = 3;
    i = identify(state, &f);
    assert_int_equal(i.found, 1);
    assert_int_equal(i.id_is_text, 0);
    assert_int_equal(i.id_len, 3);
    assert_memory_equal(i.id, "c\0d", 3);
    assert_string_equal(i.source, "");
}

CASE(test_empty_id_property_is_ignored)
{
    const struct postbag_property p[] = {{"id", ""}};
    struct postbag_frame f = frame("{\"id\":\"j-1\"}");
    struct identity i;

    f.properties = p;
    f.property_count = 1;
    i = identify(state, &f);
    expect_text(&i, "j-1");
}

CASE(test_id_is_read_from_a_json_payload)
{
    static const struct {
        const char *payload, *id, *source;
    } all[] = {
        {"{\"id\":\"j-1\",\"source\":\"/s\"}", "j-1", "/s"},
        {" \n{\"id\": 17}", "17", ""},
        {"{\"id\":-9223372036854775808}", "-9223372036854775808", ""},
        {"{\"id\":18446744073709551615}", "18446744073709551615", ""},
        {"{\"id\": 18446744073709551616 }", "18446744073709551616", ""},
        {"{\"id\":-9223372036854775809}", "-9223372036854775809", ""},
        {"\xef\xbb\xbf{\"id\":\"42\"}\r\n\x1a", "42", ""},
        {"\x1e{\"id\":\"42\"}\n", "42", ""},
        {"{\"source\":5,\"id\":\"\\u00e9\"}", "\xc3\xa9", ""},
        {"{\"id\":\"a\\\\u0000\",\"source\":\"s\\u0000\"}", "a\\u0000", ""},
    };

    for (size_t n = 0; n < sizeof(all) / sizeof(all[0]); n++) {
        struct postbag_frame f = frame(all[n].payload);
        struct identity i = identify(state, &f);

        expect_text(&i, all[n].id);
        assert_string_equal(i.source, all[n].source);
    }
}

CASE(test_payload_without_a_valid_json_id_gives_no_id)
{
    static const char *const all[] = {"", "open", "{", "{\"id\":}",
        "[{\"id\":1}]", "{\"id\":true}", "{\"id\":null}", "{\"id\":1.5}",
        "{\"id\":{}}", "{\"id\":1e30}", "{\"id\":\"\"}",
        "{\"data\":{\"id\":1}}", "{\"id\":1} x", "{\"id\":\"a\\u0000b\"}",
        "{\"id\":\"\\\\\\u0000\"}"};

    for (size_t n = 0; n < sizeof(all) / sizeof(all[0]); n++) {
        struct postbag_frame f = frame(all[n]);
        struct identity i = identify(state, &f);

        if (i.found)
            fail_msg("found an id in %s", all[n]);
        assert_int_equal(i.id_len, SHA256_BYTES);
    }
}

CASE(test_json_payload_is_read_only_up_to_a_nul_byte)
{
    struct postbag_frame f = frame("");
    struct identity i;

    f.payload = "{\"id\":1}\0rest";
    f.payload_len = 13;
    i = identify(state, &f);
    expect_text(&i, "1");
    f.payload = "{\"id\":1\0002}";
    f.payload_len = 10;
    assert_int_equal(identify(state, &f).found, 0);
}

CASE(test_commands_without_an_id_are_distinguished_by_topic_and_payload)
{
    struct postbag_frame f = frame("open");
    struct postbag_frame other_payload = frame("close");
    struct postbag_frame other_topic = frame("open");
    struct identity a = identify(state, &f);
    struct identity b = identify(state, &other_payload);
    struct identity c;

    other_topic.topic = "cmd2";
    c = identify(state, &other_topic);
    assert_memory_not_equal(a.id, b.id, SHA256_BYTES);
    assert_memory_not_equal(a.id, c.id, SHA256_BYTES);
    b = identify(state, &f);
    assert_memory_equal(a.id, b.id, SHA256_BYTES);
}

CASE(test_id_or_source_over_255_bytes_is_hashed)
{
    char text[400];
    struct postbag_property p[] = {{"id", text}, {"source", text}};
    struct postbag_frame f = frame("x");
    struct identity i;

    memset(text, 'i', sizeof(text));
    f.properties = p;
    f.property_count = 2;
    text[255] = '\0';
    i = identify(state, &f);
    expect_text(&i, text);
    assert_string_equal(i.source, text);
    text[255] = 'i';
    text[256] = '\0';
    i = identify(state, &f);
    assert_int_equal(i.found, 1);
    assert_int_equal(i.id_is_text, 0);
    assert_int_equal(i.id_len, SHA256_BYTES);
    assert_int_equal(strlen(i.source), 64);
}

CASE(test_content_hash_covers_topic_payload_and_content_type)
{
    const struct postbag_property p[] = {{"id", "1"}};
    struct postbag_frame all[4] = {
        frame("a"), frame("b"), frame("a"), frame("a")};
    struct identity first;

    all[2].topic = "cmd2";
    all[3].content_type = "text/plain";
    for (size_t n = 0; n < 4; n++) {
        struct identity i;

        all[n].properties = p;
        all[n].property_count = 1;
        i = identify(state, &all[n]);
        if (n == 0)
            first = i;
        else
            assert_memory_not_equal(i.content, first.content, SHA256_BYTES);
    }
    all[0].response_topic = "re/1";
    all[0].dup = 1;
    first = identify(state, &all[0]);
    all[0].response_topic = NULL;
    assert_memory_equal(
        identify(state, &all[0]).content, first.content, SHA256_BYTES);
}

/*
 * A CloudEvent is identified by its id and its source together. If either is
 * missing, the next entry of the option `identity` applies, which here is the first
 * topic level.
 */
CASE(test_cloudevent_needs_both_an_id_and_a_source)
{
    const struct postbag_property p[] = {{"source", "/scada"}, {"id", "p-1"}};
    struct postbag_frame f = frame("{\"id\":\"j-1\",\"source\":\"/j\"}");
    struct identity i;

    open_with(*state, "cloudevents,topic:1", "dead");
    f.topic = "t";
    f.properties = p;
    f.property_count = 2;
    i = identify(state, &f);
    expect_text(&i, "p-1");
    assert_string_equal(i.source, "/scada");
    f.properties = p + 1;
    f.property_count = 1;
    i = identify(state, &f);
    expect_text(&i, "t");
    f.content_type = "Application/CloudEvents+JSON; charset=utf-8";
    i = identify(state, &f);
    expect_text(&i, "j-1");
    assert_string_equal(i.source, "/j");
    f.payload = "{\"id\":\"j-1\"}";
    f.payload_len = strlen(f.payload);
    i = identify(state, &f);
    expect_text(&i, "t");
}

CASE(test_id_locations_are_tried_in_the_configured_order)
{
    const struct postbag_property p[] = {{"id", "p-1"}};
    static const struct {
        const char *places, *id;
    } all[] = {{"json:$.a.b[1],id", "7"}, {"json:$.none,id", "p-1"},
        {"topic:2,json:$.id", "t-9"}, {"topic:3,json:$.id", "j-1"},
        {"json:$.\"x.y\",id", "q"}};
    struct postbag_frame f =
        frame("{\"id\":\"j-1\",\"a\":{\"b\":[6,7]},\"x.y\":\"q\"}");

    f.topic = "cmd/t-9";
    f.properties = p;
    f.property_count = 1;
    for (size_t n = 0; n < sizeof(all) / sizeof(all[0]); n++) {
        struct identity i;

        open_with(*state, all[n].places, "dead");
        i = identify(state, &f);
        expect_text(&i, all[n].id);
    }
}

CASE(test_id_in_a_location_that_is_not_configured_is_ignored)
{
    const struct postbag_property p[] = {{"id", "p-1"}, {"source", "/s"},
        {"correlationid", "9"}, {"traceparent", "00-1-2-00"}};
    struct postbag_frame f = frame("{\"id\":\"j-1\"}");

    f.properties = p;
    f.property_count = 4;
    f.correlation = "c-1";
    f.correlation_len = 3;
    open_with(*state, "topic:2", "dead");
    assert_int_equal(identify(state, &f).found, 0);
}

/*
 * Many commands can share the same trace properties, so these cannot serve as a
 * command's id.
 */
CASE(test_id_is_not_taken_from_trace_properties)
{
    const struct postbag_property p[] = {{"correlationid", "9"},
        {"traceparent", "00-1-2-00"}, {"tracestate", "a=b"}};
    struct postbag_frame f = frame("open");
    struct identity i;

    f.properties = p;
    f.property_count = 3;
    i = identify(state, &f);
    assert_int_equal(i.found, 0);
}

/*
 * No JSON path that the option `identity` allows may cause an SQL error, whatever
 * the payload. Such an error would make the inbox refuse the command at every
 * redelivery.
 */
CASE(test_valid_json_path_that_matches_nothing_gives_no_id_and_no_error)
{
    static const char *const paths[] = {"json:$[0]", "json:$.a[0].b",
        "json:$.a.b[1]", "json:$.\"a\".b", "json:$.\"a[\"", "json:$.#",
        "json:$.a]"};
    static const char *const payloads[] = {"{}", "[]", "[[]]",
        "{\"a\":[{\"b\":[1]}]}", "{\"a\":{\"b\":[1]}}", "{\"a\":{\"b\":{}}}"};

    for (size_t n = 0; n < sizeof(paths) / sizeof(paths[0]); n++) {
        open_with(*state, paths[n], "dead");
        for (size_t m = 0; m < sizeof(payloads) / sizeof(payloads[0]); m++) {
            struct postbag_frame f = frame(payloads[m]);

            assert_int_equal(identify(state, &f).found, 0);
        }
    }
}

CASE(test_missing_id_is_replaced_by_the_content_hash_if_configured)
{
    struct postbag_frame f = frame("open");
    struct postbag_frame other = frame("close");
    struct identity a;
    struct identity b;

    open_with(*state, "id", "hash");
    a = identify(state, &f);
    b = identify(state, &f);
    assert_int_equal(a.found, 1);
    assert_int_equal(a.id_len, SHA256_BYTES);
    assert_memory_equal(a.id, b.id, SHA256_BYTES);
    b = identify(state, &other);
    assert_memory_not_equal(a.id, b.id, SHA256_BYTES);
}

CASE(test_unprotected_mode_generates_a_new_id_for_each_command_that_lacks_one)
{
    struct postbag_frame f = frame("open");
    struct identity a;
    struct identity b;

    open_with(*state, "id", "unprotected");
    a = identify(state, &f);
    b = identify(state, &f);
    assert_int_equal(a.found, 1);
    assert_int_equal(a.id_len, 16);
    assert_memory_not_equal(a.id, b.id, 16);
}

static int no_random(void *ctx, void *buf, size_t len)
{
    (void)ctx;
    (void)buf;
    (void)len;
    return POSTBAG_EIO;
}

CASE_OF(set_up, tear_down, struct world *w,
    test_failure_to_generate_a_random_id_is_reported)
{
    struct postbag_port port = *postbag_linux_port();
    struct postbag_frame f = frame("open");
    struct identity i;

    port.random = no_random;
    postbag__identifier_close(w->identifier);
    assert_int_equal(postbag__identifier_open(&w->identifier, &w->t.db, &port,
                         "id", "unprotected", 0),
        POSTBAG_OK);
    assert_int_equal(postbag__identify(w->identifier, &f, &i), POSTBAG_EIO);
}

/*
 * Two requesters may both number their Correlation Data from 1. The content hash
 * includes the response topic, so that their commands are not taken for duplicates.
 */
CASE(test_same_correlation_data_with_another_response_topic_gives_another_hash)
{
    struct postbag_frame f = frame("open");
    struct identity a;
    struct identity b;

    f.correlation = "1";
    f.correlation_len = 1;
    f.response_topic = "re/a";
    a = identify(state, &f);
    f.response_topic = "re/b";
    b = identify(state, &f);
    assert_memory_not_equal(a.content, b.content, SHA256_BYTES);
}

CASE(test_commands_with_one_id_but_different_content_get_different_derived_ids)
{
    const struct postbag_property p[] = {{"id", "1"}};
    struct postbag_frame f = frame("a");
    struct identity i;
    struct identity a;
    struct identity b;

    f.properties = p;
    f.property_count = 1;
    i = identify(state, &f);
    postbag__identity_derive(&i, &a);
    i.content[0] ^= 1;
    postbag__identity_derive(&i, &b);
    assert_int_equal(a.id_len, SHA256_BYTES);
    assert_memory_not_equal(a.id, b.id, SHA256_BYTES);
}

CASE(test_payload_that_begins_with_nul_is_not_read_as_json)
{
    static const char *const all[] = {"\0{\"id\":1}", " \0{\"id\":1}"};

    for (size_t i = 0; i < COUNT(all); i++) {
        struct postbag_frame f = frame("");

        f.payload = all[i];
        f.payload_len = 9;
        assert_int_equal(identify(state, &f).found, 0);
    }
}

int main(void)
{
    return run_cases();
}
