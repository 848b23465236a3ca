/* SPDX-License-Identifier: MIT */
/* The internals of struct postbag_writer, for the engine and for the worker thread
 * that runs command handlers. */
#ifndef POSTBAG_SRC_WRITER_H
#define POSTBAG_SRC_WRITER_H

#include "base/arena.h"
#include "base/shared.h"
#include "db/db.h"
#include "outbox/gauge.h"
#include "outbox/writer_turn.h"
#include "schema/schema.h"

struct postbag_writer {
    struct db db;
    const struct postbag_port *port;
    /* State shared with the engine, or NULL if this process has no engine. */
    struct shared *shared;
    struct gauge gauge;
    uint8_t boot[16];
    uint32_t begin_timeout_ms;
    struct open_writer listed;
    atomic_uint locked_since_s; /* belongs to write_failures.h */
    struct writer_turn turn;
    int holds_gate;
    unsigned ticket; /* from postbag__lobby_ticket */
    /* Set if postbag_begin has just failed because a transaction was already
     * open.  postbag_end must then not roll that transaction back. */
    int is_nested;
    /* Set if command handlers use this writer.  Its transactions are then committed
     * or rolled back by the worker thread, not by the handlers. */
    int is_for_handlers;
    /* Set if the database has the option sector_padding, but SQLite does not
     * pad this connection's commits.  postbag_commit then adds a filler
     * commit. */
    int lacks_padding;
    /* Set while the writer moves replies from the inbox to the outbox.  These puts
     * may use all free disk space, because their data is already stored. */
    int is_draining;
    int64_t newest;      /* seq of the last put of this transaction */
    int64_t total_bytes; /* the size of all puts, also of refused ones */
    /* The messages that the current command causes have this seq or a higher one.
     * The field may stay 0 until the first of them is put.  It is used to detect
     * feedback loops, in which a handler's messages come back as commands
     * (inbox/loops/loops.h). */
    int64_t first_put;
    /* The topic filters that replies to commands may use, or NULL if none were
     * given. */
    const char *reply_topics;
    int has_own_reply_topics; /* they are not the relay's option */
    /* Owns the stored result that postbag_inbox_claim last returned. */
    struct arena result;
    /* Owns the strings of the last command that was pulled from the inbox. */
    struct arena pulled;
    struct arena arguments; /* owns the last result of postbag_arguments */
    /* The positions at which the next pull resumes its search for a command.  NULL
     * before the first pull. */
    struct pull_bookmarks *bookmarks;
    /* After a failure to start the record of fetches, the time of the next try. */
    int64_t record_fetches_us;
    struct {
        /* The number of consecutive reads that found PRAGMA synchronous below FULL.
         * Each read is slow.  So once this number is high, the writer skips the
         * reads until refresh_us, and assumes that the setting is unchanged. */
        unsigned low_reads;
        int64_t refresh_us;
    } level; /* limits how often PRAGMA synchronous is read */
};

/* Opens a writer on the borrowed connection `handle`.  Opening neither takes the
 * process's write mutex (the gate) nor begins a transaction.  The caller does both
 * when it uses the writer. */
POSTBAG_CHECK int postbag__writer_open(struct postbag_writer **out,
    struct sqlite3 *handle, const struct postbag_port *port,
    struct shared *shared, struct postbag_fault *why);

/* Call this before a public function writes.  It checks that a transaction is open,
 * and that committing it would be safe.  The check cannot be left to
 * postbag_commit, because the application may run its own COMMIT instead. */
POSTBAG_CHECK int postbag__writer_check_transaction(
    struct postbag_writer *w, const char *call);

/* Call this after a commit.  If rows were put, it wakes the relay.  Set is_full
 * if the commit had synchronous = FULL; the relay then knows that the rows are
 * on disk. */
void postbag__writer_committed(struct postbag_writer *w, int is_full);

#endif
