/* SPDX-License-Identifier: MIT */
/* Checks the encoder against the examples of RFC 4648, section 10. */
#include "base/base64.h"

#include "unit.h"

PLAIN_CASE(test_base64_matches_the_published_examples)
{
    static const struct {
        const char *in, *out;
    } all[] = {
        {"", ""},
        {"f", "Zg=="},
        {"fo", "Zm8="},
        {"foo", "Zm9v"},
        {"foob", "Zm9vYg=="},
        {"fooba", "Zm9vYmE="},
        {"foobar", "Zm9vYmFy"},
    };
    char out[16];

    for (size_t i = 0; i < COUNT(all); i++) {
        postbag__base64(out, all[i].in, strlen(all[i].in));
        assert_string_equal(out, all[i].out);
    }
}

PLAIN_CASE(test_binary_input_is_encoded_with_the_whole_alphabet)
{
    /* Read in groups of six bits, these bytes are the numbers 0 to 63. */
    static const unsigned char in[48] = {0x00, 0x10, 0x83, 0x10, 0x51, 0x87,
        0x20, 0x92, 0x8b, 0x30, 0xd3, 0x8f, 0x41, 0x14, 0x93, 0x51, 0x55, 0x97,
        0x61, 0x96, 0x9b, 0x71, 0xd7, 0x9f, 0x82, 0x18, 0xa3, 0x92, 0x59, 0xa7,
        0xa2, 0x9a, 0xab, 0xb2, 0xdb, 0xaf, 0xc3, 0x1c, 0xb3, 0xd3, 0x5d, 0xb7,
        0xe3, 0x9e, 0xbb, 0xf3, 0xdf, 0xbf};
    char out[65];

    postbag__base64(out, in, sizeof(in));
    assert_string_equal(out, "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
                             "abcdefghijklmnopqrstuvwxyz0123456789+/");
}

PLAIN_CASE(test_base64_length_matches_the_output)
{
    static const char in[100] = "\xff";
    char out[200];

    for (size_t len = 0; len <= sizeof(in); len++) {
        memset(out, '#', sizeof(out));
        postbag__base64(out, in, len);
        assert_int_equal(strlen(out), postbag__base64_length(len));
        assert_int_equal(out[postbag__base64_length(len) + 1], '#');
    }
}

int main(void)
{
    return run_cases();
}
