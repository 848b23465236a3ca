/* SPDX-License-Identifier: MIT */
/*
 * The database connection that all parts of a bridge share.  Hold its lock for
 * every call.  Never call the transport meanwhile, except `acknowledge`: its
 * callbacks wait for this lock.  db.fault describes each error.
 */
#ifndef POSTBAG_SRC_BRIDGE_STORE_H
#define POSTBAG_SRC_BRIDGE_STORE_H

#include "bridge/lock.h"
#include "db/db.h"
#include "postbag/inbox.h"

/* A commit that meets a full WAL is retried after the engine's checkpoint. */
enum { CHECKPOINT_WAIT_MS = 20, FULL_RETRIES_MAX = 10 };
enum { STREAM_DIGITS = 32 };

/* Copies of the engine's options. */
struct store_options {
    char dest[65], health_topic[256], receipt_topic[256];
    int is_raw, is_max_attempts_set;
    struct postbag_put_off retries;
};

struct store {
    struct lock lock;
    struct db db;
    struct postbag_writer *writer;
    struct postbag_wake *nap; /* never signalled */
    struct store_options options;
    uint64_t remote_broker;         /* a hash of its uri */
    char stream[STREAM_DIGITS + 1]; /* the outbox's id, in hex */
};

#define store_lock(s) lock_take(&(s)->lock)
#define store_unlock(s) lock_give(&(s)->lock)

/* Open the database if necessary, and write through this engine's gate. */
int store_attach(struct store *s, struct postbag *engine);
/* Go on without the engine. */
void store_detach(struct store *s);
void store_close(struct store *s);
/* Read `stream`, which a restore changes. */
int store_read_stream(struct store *s);

/* Is it the relay's health topic, or one of its receipt topics? */
int store_is_relay_topic(const struct store *s, const char *topic);

int store_begin(struct store *s);
/* Commit with a sync if err is POSTBAG_OK, else roll back. */
int store_end(struct store *s, int err);
/* Returns err, the result of a call on the writer.  After an error, it copies
 * the writer's fault to db.fault. */
int store_explain(struct store *s, int err);
int store_no_memory(struct store *s);

#endif
