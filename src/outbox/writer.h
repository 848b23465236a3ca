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
        unsigned low_reads; /* in a row, below FULL */
        int64_t refresh_us;
    } level; /* of `synchronous` */
};

/* Where a connection of ours is used (the worker's).  Takes no gate and
 * begins nothing by itself: the worker does.  handle is borrowed. */
POSTBAG_CHECK int postbag__writer_open(struct postbag_writer **out,
    struct sqlite3 *handle, const struct postbag_port *port,
    struct shared *shared, struct postbag_fault *why);

/* Before a public call writes: is a transaction open, and would it last?  The
 * caller may end it with a COMMIT of its own, which nobody checks. */
POSTBAG_CHECK int postbag__writer_check_transaction(
    struct postbag_writer *w, const char *call);

/* After a commit that put rows up to newest (0: none): note what is durable
 * and wake the relay. */
void postbag__writer_committed(struct postbag_writer *w, int is_full);

#endif
