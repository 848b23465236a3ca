/* SPDX-License-Identifier: MIT */
/*
 * One piece of work, measured:  bench_work NAME=VALUE ...
 *
 * Writers update a row of their state and hand a message to a system, which
 * gets it to the broker in its own way.  main.c lists the names.
 */
#ifndef POSTBAG_BENCH_WORK_H
#define POSTBAG_BENCH_WORK_H

#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

#define TOPIC "gw/gw1/evt/readings"

/* ---- common.c ---- */

/* Keeps the words of the command line; each must be asked for some time. */
void words_keep(char **words);
void words_demand_used(void);
const char *text_of(const char *name, const char *otherwise);
long number_of(const char *name, long otherwise);
/* Ends the program unless err is 0. */
void must(int err, const char *what);
int64_t now_ns(void);
void pause_us(long us);
/* Zeroes that child processes share. */
void *shared_memory(size_t bytes);
/* With the state's table. */
sqlite3 *sql_open(const char *synchronous);
void sql_exec(sqlite3 *db, const char *sql);
sqlite3_stmt *sql_prepare(sqlite3 *db, const char *sql);
void sql_run(sqlite3_stmt *s);

/* ---- acks.c: PUBACKs, seen by all threads and child processes ---- */

void acks_open(void);
void acks_note(void);
long acks_count(void);
/* Until there are so many; when the last came.  A minute without ends us. */
int64_t acks_wait(long count);
/* The longest time between two of them, since this was asked last. */
int64_t acks_longest_gap_ns(void);

/* ---- costs.c ---- */

struct costs {
    int64_t bytes, syncs; /* that SQLite has asked for */
    int64_t device_bytes; /* that reached the block device */
    int64_t cpu_us;
};

void costs_install(void);
struct costs costs_now(void);
/* Of the calling thread. */
int64_t costs_own_syncs(void);
int64_t costs_own_allocations(void);
void costs_note_heap(void);
int64_t costs_most_heap(void);
int64_t costs_most_rss(void);

/* ---- client.c: Paho as it comes ---- */

void client_connect(void);
/* Waits for room in the window.  The PUBACK goes to acks_note. */
void client_publish(const void *payload, size_t len);
/* ... the first column of the row that s stands on. */
void client_publish_row(sqlite3_stmt *s);
void client_wait_for_all(void);
void client_close(void);

/* ---- the systems ---- */

struct writer {
    sqlite3 *db;
    void *own; /* the system's */
    const void *payload;
    size_t payload_len;
    const char *key;
};

/* What is NULL is not needed, or is as in plain SQL. */
struct system {
    const char *name;
    void (*open)(void);
    void (*start)(void); /* back when it is connected */
    void (*join)(struct writer *w);
    void (*begin)(struct writer *w);
    void (*put)(struct writer *w); /* in the transaction */
    void (*commit)(struct writer *w);
    void (*after)(struct writer *w); /* once for each message */
    void (*leave)(struct writer *w);
    void (*drive)(long acks); /* for one that does not work by itself */
    void (*close)(void);
};

extern const struct system system_postbag, system_stepped; /* ours.c */
extern const struct system system_textbook, system_habit;  /* tables.c */
extern const struct system system_paho, system_flood;      /* client.c */
extern const struct system system_floor;                   /* floor.c */
extern const struct system system_child;                   /* child.c */

#endif
