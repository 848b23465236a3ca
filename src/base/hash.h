/* SPDX-License-Identifier: MIT */
/* The FNV-1a hash, for distinguishing values.  It is not cryptographically secure.
 * Hashes are stored, so the algorithm must not change. */
#ifndef POSTBAG_SRC_HASH_H
#define POSTBAG_SRC_HASH_H

#include <stdint.h>
#include <string.h>

#define HASH_START UINT64_C(14695981039346656037)

static inline uint64_t hash_bytes(uint64_t hash, const void *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++)
        hash = (hash ^ ((const unsigned char *)bytes)[i]) *
               UINT64_C(1099511628211);
    return hash;
}

/* Adds a text and its NUL to the hash.  The NUL makes the pair ("ab", "c") hash
 * differently from ("a", "bc").  A NULL `text` counts as "". */
static inline uint64_t hash_text(uint64_t hash, const char *text)
{
    return text != NULL ? hash_bytes(hash, text, strlen(text) + 1)
                        : hash_bytes(hash, "", 1);
}

/* The 32-bit hash of a text, without its NUL. */
static inline uint32_t hash_short(const char *text)
{
    uint32_t hash = 2166136261u;

    for (; *text != '\0'; text++)
        hash = (hash ^ (unsigned char)*text) * 16777619u;
    return hash;
}

#endif
