/* SPDX-License-Identifier: MIT */
/* Tests each validation rule for messages. Each error must name the invalid
 * field. */
#include "outbox/message.h"

#include <stdlib.h>

#include "unit.h"

/* A buffer for texts at the length limit (65535 bytes) and one byte above it. */
static char longest[65537];

static int set_up_texts(void **state)
{
    (void)state;
    memset(longest, 'x', 65536);
    return 0;
}

static struct postbag_message good(void)
{
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "gw/1",
        .payload = "p",
        .payload_len = 1};

    return m;
}

static void refuse(const struct postbag_message *m, const char *part)
{
    struct postbag_fault why = {0};

    if (postbag__message_check(m, &why) != POSTBAG_EINVAL)
        fail_msg(
            "the message was accepted; expected an error with \"%s\"", part);
    assert_int_equal(why.code, POSTBAG_EINVAL);
    assert_has(why.text, part);
}

static void accept(const struct postbag_message *m)
{
    struct postbag_fault why = {0};

    if (postbag__message_check(m, &why) != POSTBAG_OK)
        fail_msg("%s", why.text);
}

PLAIN_CASE(test_message_with_only_a_topic_is_accepted)
{
    const struct postbag_message m = {.struct_size = sizeof(m), .topic = "t"};

    accept(&m);
}

PLAIN_CASE(test_bad_topic_is_refused_with_the_reason)
{
    static const struct {
        const char *topic, *part;
    } all[] = {
        {NULL, "topic is empty"},
        {"", "topic is empty"},
        {"+", "topic must not contain"},
        {"gw/+/x", "topic must not contain"},
        {"gw/#", "topic must not contain"},
        {"gw/\xff", "topic is not well-formed"},
        {"gw/\n", "topic has a control character"},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        struct postbag_message m = good();

        m.topic = all[i].topic;
        refuse(&m, all[i].part);
    }
}

/* These fields are MQTT strings. */
static const struct {
    const char *name;
    size_t at;
} texts[] = {
#define TEXT(field) \
    { \
#field, offsetof(struct postbag_message, field) \
    }
    TEXT(topic),
    TEXT(key),
    TEXT(type),
    TEXT(content_type),
    TEXT(headers),
    TEXT(dest),
    TEXT(coalesce),
};

static struct postbag_message with_text(size_t i, const char *text)
{
    struct postbag_message m = good();

    memcpy((char *)&m + texts[i].at, &text, sizeof(text));
    return m;
}

PLAIN_CASE(test_invalid_utf8_is_refused_with_an_error_that_names_the_field)
{
    for (size_t i = 0; i < COUNT(texts); i++) {
        struct postbag_message m = with_text(i, "a\xc0\x80");

        refuse(&m, texts[i].name);
    }
}

PLAIN_CASE(
    test_text_over_65535_bytes_is_refused_with_an_error_that_names_the_field)
{
    for (size_t i = 0; i < COUNT(texts); i++) {
        struct postbag_message m = with_text(i, longest);

        longest[65535] = 'x';
        refuse(&m, texts[i].name);
        longest[65535] = '\0';
        accept(&m);
    }
}

PLAIN_CASE(
    test_number_out_of_range_is_refused_with_an_error_that_names_the_field)
{
    struct postbag_message priority = good();
    struct postbag_message ttl = good();
    struct postbag_message version = good();

    priority.priority = 4;
    ttl.ttl_ms = -1;
    version.key_version = -1;
    refuse(&priority, "priority");
    refuse(&ttl, "ttl_ms");
    refuse(&version, "key_version");
}

PLAIN_CASE(test_highest_values_of_the_numeric_fields_are_accepted)
{
    struct postbag_message m = good();

    m.priority = 3;
    m.ttl_ms = INT64_MAX;
    m.key_version = INT64_MAX;
    m.retain = 1;
    accept(&m);
}

PLAIN_CASE(test_null_payload_is_refused_unless_its_length_is_zero)
{
    struct postbag_message m = good();

    m.payload = NULL;
    refuse(&m, "payload");
    m.payload_len = 0;
    m.is_text = 1;
    accept(&m);
}

PLAIN_CASE(test_payload_must_be_utf8_only_if_it_is_marked_as_text)
{
    struct postbag_message m = good();

    m.payload = "\xff";
    accept(&m);
    m.is_text = 1;
    refuse(&m, "payload");
    m.payload = "\xc3\xa4";
    m.payload_len = 2;
    accept(&m);
    m.payload_len = 1; /* This cuts the character in half. */
    refuse(&m, "payload");
}

PLAIN_CASE(test_message_check_accepts_a_null_fault_pointer)
{
    struct postbag_message m = good();

    m.priority = 4;
    assert_int_equal(postbag__message_check(&m, NULL), POSTBAG_EINVAL);
}

int main(void)
{
    return run_case_group("tests", set_up_texts, NULL);
}
