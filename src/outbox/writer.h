/* SPDX-License-Identifier: MIT */
/* The writer, as the engine and the worker see it. */
#ifndef POSTBAG_SRC_WRITER_H
#define POSTBAG_SRC_WRITER_H

#include "base/arena.h"
#include "base/shared.h"
#include "db/db.h"
#include "outbox/gauge.h"
#include "schema/schema.h"

struct postbag_writer {
    struct db db;
    const struct postbag_port *port;
    struct shared *shared; /* NULL: no engine in this process */
    struct gauge gauge;
    uint8_t boot[16];
    uint32_t begin_timeout_ms;
    int holds_gate;
    int is_nested; /* the last call was a begin inside an open transaction */
    int is_for_handlers; /* the worker ends its transactions */
    int lacks_padding;   /* see db/padding.h */
    int is_draining;   /* a put moves stored data, and may use all free space */
    int64_t newest;    /* seq of the last put of this transaction */
    int64_t first_put; /* least seq caused by the pulled command; 0: none */
    const char *reply_topics; /* where replies may go; NULL: none are given */
    void *result;             /* of the last claim; NULL: none */
    struct arena pulled;      /* the last command's texts */
    struct pull_bookmarks *bookmarks; /* NULL before the first pull */
    struct {
        unsigned low_reads; /* consecutive reads that were below FULL */
        int64_t refresh_us;
    } level; /* the connection's PRAGMA synchronous */
};

/* Opens a writer on `handle`, which is borrowed.  It does not enter the gate or
 * begin a transaction.  On the worker's connection, the worker does both. */
POSTBAG_CHECK int postbag__writer_open(struct postbag_writer **out,
    struct sqlite3 *handle, const struct postbag_port *port,
    struct shared *shared, struct postbag_fault *why);

/* Checks, before a public call writes, that a transaction is open and that its
 * commit would be safe.  This cannot wait until the commit, because the caller
 * may run its own COMMIT. */
POSTBAG_CHECK int postbag__writer_check_transaction(
    struct postbag_writer *w, const char *call);

/* Call this after a commit.  If rows were put, it wakes the relay.  With
 * is_full, it also records that they are durable. */
void postbag__writer_committed(struct postbag_writer *w, int is_full);

#endif
