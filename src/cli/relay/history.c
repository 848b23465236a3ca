/* SPDX-License-Identifier: MIT */
/* See history.h. */
#include "relay/history.h"

#include <stdlib.h>
#include <string.h>

#include "base/sha256.h"

struct entry {
    struct entry *next;
    uint8_t key[SHA256_BYTES];
    struct program_history history;
};

struct program_history *history_of(char *const *argv)
{
    static struct entry *entries;
    uint8_t key[SHA256_BYTES];
    struct sha256 hash;
    struct entry *e;

    postbag__sha256_begin(&hash);
    for (; *argv != NULL; argv++)
        postbag__sha256_text(&hash, *argv);
    postbag__sha256_end(&hash, key);
    for (e = entries; e != NULL; e = e->next)
        if (memcmp(e->key, key, sizeof(key)) == 0)
            return &e->history;
    e = calloc(1, sizeof(*e));
    if (e == NULL)
        return NULL;
    memcpy(e->key, key, sizeof(key));
    e->next = entries;
    entries = e;
    return &e->history;
}
