/* SPDX-License-Identifier: MIT */
/*
 * Creates damaged databases for tests. It builds a gateway's database with known
 * content, keeps the files' bytes in memory, and damages copies of them.
 */
#ifndef POSTBAG_TESTS_DAMAGE_H
#define POSTBAG_TESTS_DAMAGE_H

#include <stddef.h>
#include <stdint.h>

struct bytes {
    uint8_t *at;
    size_t len;
};

/* A message that was put. */
struct known {
    char id[40];
    char topic[64];
    char payload[64];
    size_t len;
    int64_t seq;
    int is_pending; /* in the log, and not yet delivered */
    /* The database page that stores the message. It is 0 if the WAL has frames,
     * because pages are recorded only with an empty WAL. */
    uint32_t page;
};

/* The key and the leaf page of a row in a table other than the outbox. */
struct stored {
    int64_t key;
    uint32_t page;
};

enum { KNOWN_MOST = 512, STORED_MOST = 400, PAGES_MOST = 2048 };

struct original {
    struct bytes db, wal;
    uint32_t page_size, pages;
    struct known known[KNOWN_MOST];
    size_t count;
    struct stored states[STORED_MOST], commands[STORED_MOST];
    size_t state_count, command_count;
    /* Marks the pages that are needed to find rows or their delivery state. If such
     * a page is damaged, the salvage is allowed to lose rows on intact pages. */
    uint8_t is_vital[PAGES_MOST];
};

/* Builds an undamaged database with known rows, and stores its bytes in `o`.
 * `number` selects the page size and whether the WAL holds any frames. */
void original_make(struct original *o, unsigned number);
void original_free(struct original *o);

enum damage_kind {
    DAMAGE_BIT,
    DAMAGE_RUN,
    DAMAGE_ZERO_PAGE,
    DAMAGE_RANDOM_PAGE,
    DAMAGE_SWAP_PAGES,
    DAMAGE_COPY_PAGE,
    DAMAGE_TRUNCATE,
    DAMAGE_WAL_BIT,
    DAMAGE_WAL_RUN,
    DAMAGE_WAL_TRUNCATE,
    DAMAGE_WAL_OTHER, /* replaced by the WAL of another database */
    DAMAGE_WAL_GONE,
    DAMAGE_SHM,
    DAMAGE_KINDS
};

struct damaged {
    enum damage_kind kind;
    struct bytes db, wal, shm; /* shm.len is 0 if there is no -shm file */
    uint8_t touched[PAGES_MOST + 1];
    size_t
        overwritten; /* bytes overwritten in place; 0 for other kinds of damage */
};

const char *damage_name(enum damage_kind kind);
uint64_t damage_random(uint64_t *seed);
/* Fills `d` with a damaged copy of `o`. The seed selects the damage. Free `d` with
 * damage_free. */
void damage_make(struct damaged *d, const struct original *o,
    const struct original *other, uint64_t *seed);
void damage_free(struct damaged *d);
void damage_write(const struct damaged *d, const char *path);

/* Reads a whole file. The result's `at` is NULL if the file cannot be opened. */
struct bytes file_read(const char *path);

#endif
