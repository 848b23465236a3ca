/* SPDX-License-Identifier: MIT */
/*
 * Measures one workload:  bench_work NAME=VALUE ...
 *
 * Each writer updates a row of its state and passes a message to the system under
 * test, which delivers it to the broker. main.c lists the arguments.
 */
#ifndef POSTBAG_BENCH_WORK_H
#define POSTBAG_BENCH_WORK_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

#define TOPIC "gw/gw1/evt/readings"

/* ---- common.c ---- */

/* words_keep stores the program's NAME=VALUE arguments, which text_of and number_of
 * look up. words_demand_used exits with an error if an argument was never looked
 * up. */
void words_keep(char **words);
void words_demand_used(void);
const char *text_of(const char *name, const char *otherwise);
long number_of(const char *name, long otherwise);
/* Ends the program unless err is 0. */
void must(int err, const char *what);
int64_t now_ns(void);
void pause_us(long us);
/* Returns zeroed memory that is shared with child processes. */
void *shared_memory(size_t bytes);
/* Opens the database and creates the table `state` if it is missing. */
sqlite3 *sql_open(const char *synchronous);
void sql_exec(sqlite3 *db, const char *sql);
sqlite3_stmt *sql_prepare(sqlite3 *db, const char *sql);
void sql_run(sqlite3_stmt *s);

/* ---- acks.c: PUBACKs, seen by all threads and child processes ---- */

void acks_open(void);
void acks_note(void);
long acks_count(void);
/* Waits for `count` PUBACKs in total and returns the time of the last. Exits if
 * none arrives for a minute. */
int64_t acks_wait(long count);
/* Returns the longest gap between PUBACKs since the previous call. */
int64_t acks_longest_gap_ns(void);

/* ---- costs.c ---- */

struct costs {
    int64_t bytes, syncs; /* SQLite's writes and syncs */
    int64_t device_bytes; /* bytes that reached the block device */
    int64_t cpu_us;
};

void costs_install(void);
struct costs costs_now(void);
/* These return the syncs and the allocations of the calling thread alone. */
int64_t costs_own_syncs(void);
int64_t costs_own_allocations(void);
void costs_note_heap(void);
int64_t costs_most_heap(void);
int64_t costs_most_rss(void);

/* ---- client.c: plain Paho ---- */

void client_connect(void);
/* Waits until fewer than `window` messages are in flight, then publishes. acks_note
 * is called when the PUBACK arrives. */
void client_publish(const void *payload, size_t len);
/* Publishes the first column of the statement's current row. */
void client_publish_row(sqlite3_stmt *s);
void client_wait_for_all(void);
void client_close(void);

/* ---- the systems ---- */

struct writer {
    sqlite3 *db;
    void *own; /* for use by the system under test */
    const void *payload;
    size_t payload_len;
    const char *key;
    unsigned priority; /* only Postbag has priorities */
};

/* A system under test. A NULL callback is skipped, except that `begin` and `commit`
 * default to plain SQL. */
struct system {
    const char *name;
    void (*open)(void);
    void (*start)(void); /* returns once it is connected */
    void (*join)(struct writer *w);
    void (*begin)(struct writer *w);
    void (*put)(struct writer *w); /* called inside the transaction */
    void (*commit)(struct writer *w);
    void (*after)(struct writer *w); /* called per message after the commit */
    void (*leave)(struct writer *w);
    /* Runs a system that has no thread of its own, until `acks` PUBACKs have
     * arrived. */
    void (*drive)(long acks);
    void (*close)(void);
};

extern const struct system system_postbag, system_stepped; /* ours.c */
extern const struct system system_textbook, system_habit;  /* tables.c */
extern const struct system system_paho, system_flood;      /* client.c */
extern const struct system system_floor;                   /* floor.c */
extern const struct system system_child;                   /* child.c */

#endif
