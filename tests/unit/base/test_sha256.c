/* SPDX-License-Identifier: MIT */
/* Checks SHA-256 against the examples published with FIPS 180-4. */
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "base/sha256.h"
#include "cases.h"

static void to_hex(const uint8_t sum[SHA256_BYTES], char out[65])
{
    for (size_t i = 0; i < SHA256_BYTES; i++)
        (void)snprintf(out + 2 * i, 3, "%02x", sum[i]);
}

static void hash(const char *text, size_t len, size_t piece, char out[65])
{
    struct sha256 h;
    uint8_t sum[SHA256_BYTES];

    postbag__sha256_begin(&h);
    for (size_t at = 0; at < len; at += piece)
        postbag__sha256_add(&h, text + at, len - at < piece ? len - at : piece);
    postbag__sha256_end(&h, sum);
    to_hex(sum, out);
}

PLAIN_CASE(test_fips_example_messages_give_the_published_hashes)
{
    static const struct {
        const char *text, *sum;
    } all[] = {
        {"", "e3b0c44298fc1c149afbf4c8996fb924"
             "27ae41e4649b934ca495991b7852b855"},
        {"abc", "ba7816bf8f01cfea414140de5dae2223"
                "b00361a396177a9cb410ff61f20015ad"},
        {"abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq",
            "248d6a61d20638b8e5c026930c3e6039"
            "a33ce45964ff2167f6ecedd419db06c1"},
        {"abcdefghbcdefghicdefghijdefghijkefghijklfghijklmghijklmn"
         "hijklmnoijklmnopjklmnopqklmnopqrlmnopqrsmnopqrstnopqrstu",
            "cf5b16a778af8380036ce59e7b049237"
            "0b249b11e8f07a51afac45037afee9d1"},
    };
    char hex[65];

    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        hash(all[i].text, strlen(all[i].text), 64, hex);
        assert_string_equal(hex, all[i].sum);
    }
}

PLAIN_CASE(test_a_million_bytes_give_the_published_hash)
{
    static char text[1000000];
    char hex[65];

    memset(text, 'a', sizeof(text));
    hash(text, sizeof(text), 977, hex);
    assert_string_equal(hex, "cdc76e5c9914fb9281a1c7e284d73e67"
                             "f1809a48a497200e046d39ccc7112cd0");
}

/* Covers the block and padding boundaries, with many chunk sizes. */
PLAIN_CASE(test_hash_does_not_depend_on_how_the_input_is_split)
{
    char text[200];
    char whole[65];
    char parts[65];

    for (size_t i = 0; i < sizeof(text); i++)
        text[i] = (char)(i * 7);
    for (size_t len = 0; len <= sizeof(text); len++) {
        hash(text, len, sizeof(text) + 1, whole);
        for (size_t piece = 1; piece < 70; piece += 3) {
            hash(text, len, piece, parts);
            assert_string_equal(parts, whole);
        }
    }
}

PLAIN_CASE(test_hash_changes_if_the_boundary_between_fields_moves)
{
    struct sha256 h;
    uint8_t a[SHA256_BYTES];
    uint8_t b[SHA256_BYTES];

    postbag__sha256_begin(&h);
    postbag__sha256_field(&h, "ab", 2);
    postbag__sha256_field(&h, "c", 1);
    postbag__sha256_end(&h, a);
    postbag__sha256_begin(&h);
    postbag__sha256_field(&h, "a", 1);
    postbag__sha256_field(&h, "bc", 2);
    postbag__sha256_end(&h, b);
    assert_memory_not_equal(a, b, sizeof(a));
}

int main(void)
{
    return run_cases();
}
