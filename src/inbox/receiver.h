/* SPDX-License-Identifier: MIT */
/*
 * Stores incoming commands.  A command is acknowledged only after it is on
 * disk.  duplicates.h distinguishes new commands from redelivered ones.
 *
 * postbag__receiver_accept runs on the transport's callback thread, one call at
 * a time, with its own database connection.  It waits twice before it writes:
 * 1. It queues with this process's other writers.  Without that queue, a worker
 *    thread that commits nonstop could shut out the receiver forever.
 * 2. It waits for SQLite's write lock.
 * Both waits together last at most accept_ms, because the transport may hold
 * one of its own locks during the callback.
 *
 * The broker redelivers a command until it is acknowledged.  To end the
 * redeliveries, a command that can never be handled is stored as dead and
 * acknowledged.  For the same reason, a duplicate command is acknowledged even
 * if its reply cannot be queued.
 */
#ifndef POSTBAG_SRC_RECEIVER_H
#define POSTBAG_SRC_RECEIVER_H

#include "inbox/inbox_config.h"
#include "postbag/transport.h"

struct receiver;

/* `nacks` and `unmatched` count messages.  The other fields count rows, so a
 * message for two consumers counts twice.  All wrap at 2^32. */
struct receiver_counts {
    /* New rows that are due, or that wait for a command with an earlier
     * `keyversion`. */
    uint32_t accepted;
    uint32_t duplicates;
    uint32_t conflicts; /* commands that reused a known id with other content */
    /* New rows that no handler will see, because they have no id, are too large,
     * or have a `keyversion` that is refused. */
    uint32_t dead;
    uint32_t nacks;
    uint32_t unmatched;
};

POSTBAG_CHECK int postbag__receiver_open(struct receiver **out,
    const struct inbox_config *c, struct postbag_fault *why);

/*
 * Stores one message in one transaction, with a row for each consumer that it
 * matches.  If the message is a duplicate of a done command, the stored reply is put
 * again.
 *
 * After POSTBAG_OK, send the PUBACK: the message is on disk, or no consumer
 * matches it.  After an error nothing was stored, so do not acknowledge it.
 * Every later message of this connection (`generation`) then gets ESTATE, so that
 * no command overtakes the refused one.
 */
POSTBAG_CHECK int postbag__receiver_accept(
    struct receiver *r, uint32_t generation, const struct postbag_frame *f);

/*
 * qos0_queue.c calls the next two functions, which are the two halves of
 * postbag__receiver_accept.  Call them from one thread at a time.
 *
 * postbag__receiver_store stores a message, and waits up to wait_ms for the write
 * lock.  If it fails, later messages are still accepted.
 *
 * postbag__receiver_refuse records that a message was refused.  Later messages of
 * the same connection are then refused too.  It returns `err`.
 */
POSTBAG_CHECK int postbag__receiver_store(
    struct receiver *r, const struct postbag_frame *f, uint32_t wait_ms);
int postbag__receiver_refuse(struct receiver *r, uint32_t generation,
    const struct postbag_frame *f, int err);

/* Logs how many commands were stored as dead without a log line.  The first
 * report is immediate, and later ones are at least a minute apart.  Returns when to
 * call again, or INT64_MAX.  Call on the engine's thread. */
int64_t postbag__receiver_log(struct receiver *r, int64_t now_us);
/* Copies the counters.  Any thread may call this. */
void postbag__receiver_counts(struct receiver *r, struct receiver_counts *out);
/* Call this only when the transport can deliver no more events.  `r` may be
 * NULL. */
void postbag__receiver_close(struct receiver *r);

#endif
