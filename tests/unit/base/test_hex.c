/* SPDX-License-Identifier: MIT */
#include "base/hex.h"

#include <stdio.h>
#include <string.h>

#include "unit.h"

PLAIN_CASE(test_hex_round_trips_every_byte)
{
    for (unsigned i = 0; i < 256; i++) {
        unsigned char byte = (unsigned char)i;
        char expected[3];
        char text[3];

        (void)snprintf(expected, sizeof(expected), "%02x", byte);
        assert_string_equal(postbag__hex_encode(text, &byte, 1), expected);
        byte++;
        assert_true(postbag__hex_decode(&byte, text, 1));
        assert_int_equal(byte, i);
    }
}

PLAIN_CASE(test_upper_and_lower_case_hex_digits_are_decoded_in_place)
{
    char text[] = "4a4B6f";

    assert_true(postbag__hex_decode(text, text, 3));
    assert_memory_equal(text, "JKo", 3);
}

PLAIN_CASE(test_hex_decoder_refuses_short_text_and_non_hex_characters)
{
    static const char *const bad[] = {
        "", "a", "abc", "0x12", "12g4", "12 4", "123:", "/123", "\xc3\xa9..."};
    char out[2];

    for (size_t i = 0; i < COUNT(bad); i++)
        assert_false(postbag__hex_decode(out, bad[i], sizeof(out)));
}

int main(void)
{
    return run_cases();
}
