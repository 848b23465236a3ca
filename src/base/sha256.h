/* SPDX-License-Identifier: MIT */
/* SHA-256 (FIPS 180-4), used to compare contents and not to protect secrets. */
#ifndef POSTBAG_SRC_SHA256_H
#define POSTBAG_SRC_SHA256_H

#include <stddef.h>
#include <stdint.h>

enum { SHA256_BYTES = 32 };

struct sha256 {
    uint32_t state[8];
    uint64_t total; /* bytes so far */
    uint8_t block[64];
};

void postbag__sha256_begin(struct sha256 *h);
void postbag__sha256_add(struct sha256 *h, const void *bytes, size_t len);
/* Adds one field of a record to the hash: first its length, then its bytes.  So the
 * fields ("ab", "c") and ("a", "bc") give different hashes.  For an empty field,
 * `bytes` may be NULL. */
void postbag__sha256_field(struct sha256 *h, const void *bytes, size_t len);
/* Adds a text as a field.  NULL counts as an empty text. */
void postbag__sha256_text(struct sha256 *h, const char *text);
void postbag__sha256_end(struct sha256 *h, uint8_t out[SHA256_BYTES]);
/* Hashes a single buffer. */
void postbag__sha256(const void *bytes, size_t len, uint8_t out[SHA256_BYTES]);

/* Hashes two fields: a text and some bytes. */
void postbag__sha256_pair(
    const char *text, const void *bytes, size_t len, uint8_t out[SHA256_BYTES]);

#endif
