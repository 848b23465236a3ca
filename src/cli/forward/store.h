/* SPDX-License-Identifier: MIT */
/*
 * The database connection that all forwarding of one database shares.  Hold its
 * lock for every call but init, destroy and lock.  Never call the transport
 * meanwhile, except `acknowledge`: its callbacks wait for this lock.
 *
 * Functions return POSTBAG_OK or an error, which `fault` describes.
 */
#ifndef POSTBAG_CLI_FORWARD_STORE_H
#define POSTBAG_CLI_FORWARD_STORE_H

#include <pthread.h>
#include <sqlite3.h>

#include "config/config.h"

/* A commit that meets a full WAL is retried after the engine's checkpoint. */
enum { CHECKPOINT_WAIT_MS = 20, FULL_RETRIES_MAX = 10 };
enum { STREAM_DIGITS = 32, STORE_STATEMENTS = 40 };

/* Copies of the relay's options. */
struct store_options {
    char dest[65], health_topic[256], receipt_topic[256];
    uint64_t remote_broker; /* a hash of its uri */
    int is_raw;
    struct postbag_put_off retries;
};

struct store {
    pthread_mutex_t lock;
    sqlite3 *db; /* NULL: not open */
    uint32_t single_process;
    struct postbag_writer *writer;
    struct store_options options;
    char stream[STREAM_DIGITS + 1]; /* the outbox's id, in hex */
    struct postbag_fault fault;
    struct {
        const char *sql;
        sqlite3_stmt *stmt;
    } statements[STORE_STATEMENTS];
};

/* Fill `why`, and return the code. */
int forward_fail(struct postbag_fault *why, int code, const char *text);

void store_init(struct store *s);
void store_destroy(struct store *s);
void store_lock(struct store *s);
void store_unlock(struct store *s);

/* Open the database if necessary, and write through this engine's gate. */
int store_attach(
    struct store *s, const struct config *c, struct postbag *engine);
/* Go on without the engine. */
void store_detach(struct store *s);
/* Read `stream`, which a restore changes. */
int store_read_stream(struct store *s);

/* Is it the relay's health topic, or one of its receipt topics? */
int store_is_relay_topic(const struct store *s, const char *topic);

int store_begin(struct store *s);
/* Commit with a sync if err is POSTBAG_OK, else roll back. */
int store_end(struct store *s, int err);
/* Did the transaction survive the last error? */
int store_is_in_transaction(const struct store *s);
/* Pass on the result of a call on the writer. */
int store_explain(struct store *s, int err);

/*
 * Run a statement, which is kept by the address of `sql`.  `types` has a letter
 * per parameter: i for int64_t, t for a text or NULL.  Returns 1 if there is a
 * row, 0 if not, or an error.  After 1, the caller must reset *row; with NULL
 * for `row`, the statement is reset here.
 */
int store_query(struct store *s, sqlite3_stmt **row, const char *sql,
    const char *types, ...);
/* The same for a query with one integer as its result: OK or an error. */
int store_integer(struct store *s, const char *sql, int64_t *out);

#endif
