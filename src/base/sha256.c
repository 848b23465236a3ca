/* SPDX-License-Identifier: MIT */
/* SHA-256 as specified in FIPS 180-4.  Any thread may call these functions. */
#include "base/sha256.h"

#include <string.h>

/* FIPS 180-4, 4.2.2 */
static const uint32_t round_constants[64] = {0x428a2f98, 0x71374491, 0xb5c0fbcf,
    0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5, 0xd807aa98,
    0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7,
    0xc19bf174, 0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f,
    0x4a7484aa, 0x5cb0a9dc, 0x76f988da, 0x983e5152, 0xa831c66d, 0xb00327c8,
    0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967, 0x27b70a85,
    0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e,
    0x92722c85, 0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819,
    0xd6990624, 0xf40e3585, 0x106aa070, 0x19a4c116, 0x1e376c08, 0x2748774c,
    0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3, 0x748f82ee,
    0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7,
    0xc67178f2};

static uint32_t rotate(uint32_t x, unsigned n)
{
    return x >> n | x << (32 - n);
}

/* Computes the message schedule: w[0..15] is the block, and the other words are
 * derived from those. */
static void expand(uint32_t w[64], const uint8_t block[64])
{
    for (size_t i = 0; i < 16; i++)
        w[i] = (uint32_t)block[4 * i] << 24 | (uint32_t)block[4 * i + 1] << 16 |
               (uint32_t)block[4 * i + 2] << 8 | block[4 * i + 3];
    for (size_t i = 16; i < 64; i++) {
        uint32_t s0 =
            rotate(w[i - 15], 7) ^ rotate(w[i - 15], 18) ^ w[i - 15] >> 3;
        uint32_t s1 =
            rotate(w[i - 2], 17) ^ rotate(w[i - 2], 19) ^ w[i - 2] >> 10;

        w[i] = w[i - 16] + s0 + w[i - 7] + s1;
    }
}

/* v[0..7] are the a..h of the standard. */
static void do_round(uint32_t v[8], uint32_t k_plus_w)
{
    uint32_t s1 = rotate(v[4], 6) ^ rotate(v[4], 11) ^ rotate(v[4], 25);
    uint32_t choice = (v[4] & v[5]) ^ (~v[4] & v[6]);
    uint32_t t1 = v[7] + s1 + choice + k_plus_w;
    uint32_t s0 = rotate(v[0], 2) ^ rotate(v[0], 13) ^ rotate(v[0], 22);
    uint32_t majority = (v[0] & v[1]) ^ (v[0] & v[2]) ^ (v[1] & v[2]);

    memmove(&v[1], &v[0], 7 * sizeof(v[0]));
    v[4] += t1;
    v[0] = t1 + s0 + majority;
}

static void mix(uint32_t state[8], const uint8_t block[64])
{
    uint32_t w[64];
    uint32_t v[8];

    expand(w, block);
    memcpy(v, state, sizeof(v));
    for (size_t i = 0; i < 64; i++)
        do_round(v, round_constants[i] + w[i]);
    for (size_t i = 0; i < 8; i++)
        state[i] += v[i];
}

void postbag__sha256_begin(struct sha256 *h)
{
    /* FIPS 180-4, 5.3.3 */
    static const uint32_t first[8] = {0x6a09e667, 0xbb67ae85, 0x3c6ef372,
        0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19};

    memcpy(h->state, first, sizeof(first));
    h->total = 0;
}

void postbag__sha256_add(struct sha256 *h, const void *bytes, size_t len)
{
    const uint8_t *p = bytes;

    while (len > 0) {
        size_t at = (size_t)(h->total % 64);
        size_t n = 64 - at < len ? 64 - at : len;

        memcpy(h->block + at, p, n);
        h->total += n;
        if (at + n == 64)
            mix(h->state, h->block);
        p += n;
        len -= n;
    }
}

static void add_number(struct sha256 *h, uint64_t n)
{
    uint8_t bytes[8];

    for (size_t i = 0; i < 8; i++)
        bytes[i] = (uint8_t)(n >> (56 - 8 * i));
    postbag__sha256_add(h, bytes, sizeof(bytes));
}

void postbag__sha256_field(struct sha256 *h, const void *bytes, size_t len)
{
    add_number(h, len);
    postbag__sha256_add(h, bytes, len);
}

void postbag__sha256_text(struct sha256 *h, const char *text)
{
    postbag__sha256_field(h, text, text == NULL ? 0 : strlen(text));
}

void postbag__sha256_end(struct sha256 *h, uint8_t out[SHA256_BYTES])
{
    static const uint8_t padding[64] = {0x80};
    uint64_t bits = h->total * 8;
    size_t at = (size_t)(h->total % 64);

    postbag__sha256_add(h, padding, at < 56 ? 56 - at : 120 - at);
    add_number(h, bits);
    for (size_t i = 0; i < SHA256_BYTES; i++)
        out[i] = (uint8_t)(h->state[i / 4] >> (24 - 8 * (i % 4)));
}

void postbag__sha256(const void *bytes, size_t len, uint8_t out[SHA256_BYTES])
{
    struct sha256 h;

    postbag__sha256_begin(&h);
    postbag__sha256_add(&h, bytes, len);
    postbag__sha256_end(&h, out);
}

void postbag__sha256_pair(
    const char *text, const void *bytes, size_t len, uint8_t out[SHA256_BYTES])
{
    struct sha256 h;

    postbag__sha256_begin(&h);
    postbag__sha256_text(&h, text);
    postbag__sha256_field(&h, bytes, len);
    postbag__sha256_end(&h, out);
}
