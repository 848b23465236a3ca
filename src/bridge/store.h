/* SPDX-License-Identifier: MIT */
/*
 * The store is the database connection that all parts of a bridge share.  Hold
 * store_lock for every call.  The transport's callbacks wait for this lock, so the
 * only transport function that you may call under it is `acknowledge`.  After a
 * failed call, db.fault describes the error.
 */
#ifndef POSTBAG_SRC_BRIDGE_STORE_H
#define POSTBAG_SRC_BRIDGE_STORE_H

#include "bridge/lock.h"
#include "db/db.h"
#include "postbag/inbox.h"

/* A commit that finds the disk full is retried up to FULL_RETRIES_MAX times.  Each
 * retry first waits CHECKPOINT_WAIT_MS for the engine to checkpoint the WAL. */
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
    struct postbag_wake *nap; /* never signalled; waiting on it is a sleep */
    struct store_options options;
    /* A hash of the remote broker's URI.  When we record that a retained value
     * was forwarded to that broker, we mix this hash into the record.  So after
     * the URI changes, the old records do not count as forwarded to the new
     * broker. */
    uint64_t remote_broker;
    char stream[STREAM_DIGITS + 1]; /* the outbox's stream id, in hex */
};

#define store_lock(s) lock_take(&(s)->lock)
#define store_unlock(s) lock_give(&(s)->lock)

/* Opens the database if necessary, and copies the engine's options.  Later
 * transactions share that engine's write mutex. */
int store_attach(struct store *s, struct postbag *engine);
/* Reopens the writer so that it no longer depends on the engine.  The bridge can
 * then still store messages after the engine is closed. */
void store_detach(struct store *s);
void store_close(struct store *s);
/* Reads the stream id into s->stream again, since a restore of the database
 * changes it. */
int store_read_stream(struct store *s);

/* Is it the relay's health topic, or one of its receipt topics? */
int store_is_relay_topic(const struct store *s, const char *topic);

int store_begin(struct store *s);
/* Commits with a sync if `err` is POSTBAG_OK, and otherwise rolls back. */
int store_end(struct store *s, int err);
/* Copies the writer's fault to s->db.fault if `err` is an error.  `err` must be the
 * result of a call on s->writer.  Returns `err`. */
int store_explain(struct store *s, int err);
int store_no_memory(struct store *s);

#endif
