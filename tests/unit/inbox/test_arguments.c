/* SPDX-License-Identifier: MIT */
/* Tests that a handler gets the same arguments on both MQTT versions. */
#include "claim_fixture.h"

#define CASE(name) \
    CASE_OF(claim_set_up, claim_tear_down, struct claim_fixture *d, name)
#define EVENT(member) "{\"specversion\":\"1.0\",\"id\":\"1\"," member "}"
#define BOM "\xef\xbb\xbf"

static const char *arguments_of(struct claim_fixture *d, const char *payload)
{
    char padded[200];
    const struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .payload = padded,
        .payload_len = strlen(payload)};

    /* A payload is not NUL-terminated. */
    (void)snprintf(padded, sizeof(padded), "%s}garbage", payload);
    return postbag_arguments(d->w, &cmd);
}

CASE(test_each_kind_of_value_is_the_same_with_and_without_an_envelope)
{
    static const char *const values[] = {"{\"litres\":2.50,\"data\":\"x\"}",
        "[1,\"\xc3\xa9\"]", "9007199254740993", "2.5", "true", "false", "null"};

    for (size_t i = 0; i < sizeof(values) / sizeof(*values); i++) {
        char event[150];

        (void)snprintf(event, sizeof(event), EVENT("\"data\":%s"), values[i]);
        assert_string_equal(arguments_of(d, values[i]), values[i]);
        assert_string_equal(arguments_of(d, event), values[i]);
    }
}

CASE(test_json_that_was_sent_as_text_is_unquoted)
{
    assert_string_equal(
        arguments_of(d, EVENT("\"data\":\"{\\\"a\\\":1}\"")), "{\"a\":1}");
}

CASE(test_byte_order_mark_is_ignored)
{
    assert_string_equal(arguments_of(d, BOM "[1]\r\n"), "[1]\r\n");
    assert_string_equal(
        arguments_of(d, EVENT("\"data\":\"\\ufeff[1]\"")), "[1]");
}

CASE(test_arguments_that_are_not_json_give_null_and_a_fault)
{
    static const char *const payloads[] = {"", "open", "{\"a\":", "\xff\xfe",
        EVENT("\"data\":\"\""), EVENT("\"data\":\"open\""),
        EVENT("\"data_base64\":\"//4=\"")};

    for (size_t i = 0; i < sizeof(payloads) / sizeof(*payloads); i++) {
        assert_null(arguments_of(d, payloads[i]));
        assert_string_equal(
            postbag_writer_fault(d->w)->text, "the arguments are not JSON");
    }
}

int main(void)
{
    return run_cases();
}
