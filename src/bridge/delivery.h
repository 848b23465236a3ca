/* SPDX-License-Identifier: MIT */
/*
 * Publishes the inbox rows of a [forward] section at the local broker, in order,
 * and removes each row after its PUBACK.  Runs on the section's thread.
 *
 * If a send fails, the cause decides what happens:
 * - The connection was lost: the row is sent again, and no attempt is counted.
 * - The broker forbids the topic: all rows of that topic wait (blocked.h).  A topic
 *   also counts as forbidden if a small row repeatedly causes disconnects.
 * - The refusal is temporary: the row is retried, and all later rows wait for it.
 * - Any other refusal makes the row dead at once.
 */
#ifndef POSTBAG_SRC_BRIDGE_DELIVERY_H
#define POSTBAG_SRC_BRIDGE_DELIVERY_H

#include "bridge/blocked.h"
#include "bridge/context.h"
#include "postbag/transport.h"

/* The size of the ring of sent rows.  A send uses its slot's index as its
 * transport token, so those tokens are below this value. */
enum { DELIVERY_SLOTS = 128 };

struct delivery_slot {
    int64_t arrival;
    uint64_t topic; /* the hash of the topic */
    size_t bytes;
    /* 1 while the row is in flight; then the result of the send. */
    atomic_int result;
    int reason; /* the broker's reason code, if it refused the row */
};

/* Initialize ctx, route and log_name, and zero the other fields. */
struct delivery {
    struct bridge_context *ctx;
    struct route *route;
    const char *log_name; /* the prefix of log lines */

    struct postbag_transport *transport; /* NULL: disconnected */
    size_t window;

    /* A ring of the rows that were sent, but whose results are not yet recorded. */
    struct delivery_slot slots[DELIVERY_SLOTS];
    size_t first, count, bytes;
    atomic_int must_empty; /* send nothing more until the ring is empty */
    int64_t next_check_ms; /* when to check the inbox for rows again */
    /* The arrival number of a delivered row that still has to be deleted, or 0.
     * Deleting the inbox's newest row would let SQLite reuse its number.  So
     * incoming_finish saves the number here, and deletes the row in a later
     * call. */
    int64_t kept;
    /* Limits how many delivered rows one commit removes from the inbox.  It is 0
     * (no limit) until a commit fails with an error other than EBUSY, for example
     * because the WAL is full. */
    size_t record_max;
    /* How many times in succession the results could not be stored.  After too many
     * failures, the pause before the next try gets longer. */
    int64_t full_retries;
    /* The arrival number of the last row that was alone in flight when the link
     * broke.  That row may have caused the break. */
    int64_t suspect;
    int breaks; /* consecutive disconnects with the same `suspect` */
    struct throttle failures, refusals;

    struct blocked blocked;
    /* The search for the next row to send starts after this arrival number.  The
     * rows up to it were sent already, or wait because their topic is refused. */
    int64_t scanned;
    /* Rows up to this arrival number are sent one at a time, to find out which of
     * them made the broker disconnect. */
    int64_t alone_upto;
    /* When the next round of probes for refused topics begins; 0 if not yet
     * chosen. */
    int64_t probe_ms;
    /* When the last round of probes began.  While no topic is blocked, this is kept
     * at the current time. */
    int64_t round_ms;
    /* Some brokers disconnect after they refuse a message.  So a disconnect before
     * this time is blamed on the last refusal.  Each refusal sets this field to the
     * current time plus HANG_UP_MS. */
    int64_t hang_up_until_ms;
    int is_inbox_full;
};

void delivery_connected(struct delivery *d, struct postbag_transport *t,
    const struct postbag_link *link);
/* Stores the result of a send, when the transport reports it.  The caller must
 * then wake the thread that calls delivery_step. */
void delivery_settled(struct delivery *d, uint32_t token, int err, int reason);
/* Records the results of sent rows, and sends more.  Returns when to call again,
 * in ms since boot. */
int64_t delivery_step(struct delivery *d, int has_new_rows);
/* Call this after a disconnect.  Pass 0 for is_broken if we ended the connection
 * ourselves, and otherwise 1.  `reason` is the code in the broker's DISCONNECT,
 * or 0.  Returns 1 if the broker disconnected because it refused a message; the
 * next connection is then likely to last. */
int delivery_disconnected(struct delivery *d, int is_broken, int reason);
/* Begins a round of probes as soon as rows can be sent. */
void delivery_probe_now(struct delivery *d);
void delivery_close(struct delivery *d);

#endif
