/* SPDX-License-Identifier: MIT */
/*
 * Publishes a section's inbox rows at the local broker, in order, and removes
 * each after its PUBACK.  Runs on the section's thread.
 *
 * A lost connection counts no attempt.  "Not authorized" blocks the row's topic
 * (blocked.h).  A temporary refusal is retried, and all later rows wait for it.
 * Any other refusal makes the row a dead letter at once.
 */
#ifndef POSTBAG_SRC_BRIDGE_DELIVERY_H
#define POSTBAG_SRC_BRIDGE_DELIVERY_H

#include "bridge/blocked.h"
#include "bridge/context.h"
#include "postbag/transport.h"

/* The tokens of a delivery's sends are below this. */
enum { DELIVERY_SLOTS = 128 };

struct delivery_slot {
    int64_t arrival;
    uint64_t topic; /* its hash */
    size_t bytes;
    atomic_int result; /* 1 while in flight */
    int reason;        /* of a refusal */
};

/* Set the first three and zero the rest. */
struct delivery {
    struct bridge_context *ctx;
    struct route *route;
    const char *log_name; /* for the log */

    struct postbag_transport *transport; /* NULL: disconnected */
    size_t window;

    struct delivery_slot slots[DELIVERY_SLOTS]; /* a ring */
    size_t first, count, bytes;
    atomic_int must_empty; /* send nothing more until the ring is empty */
    int64_t next_check_ms; /* when to check the inbox for rows again */
    int64_t kept;          /* for incoming_finish */
    size_t record_max;     /* rows per commit, once a WAL was full; else 0 */
    int64_t full_retries;  /* since the last commit */
    int64_t suspect; /* the first row in flight when the link last broke */
    int breaks;      /* consecutive breaks with that suspect */
    struct throttle failures, refusals;

    struct blocked blocked;
    int64_t scanned; /* rows up to this one are in the ring, or wait */
    /* send rows up to here alone: one of them made the broker disconnect */
    int64_t alone_upto;
    int64_t probe_ms; /* when the next round begins; 0: not yet chosen */
    int64_t hang_up_until_ms; /* a break before then is due to a refusal */
    int is_inbox_full;
};

void delivery_connected(struct delivery *d, struct postbag_transport *t,
    const struct postbag_link *link);
/* Handles the transport's event `settled`.  Wake the thread afterwards. */
void delivery_settled(struct delivery *d, uint32_t token, int err, int reason);
/* Returns when to call again, in ms since boot. */
int64_t delivery_step(struct delivery *d, int has_new_rows);
/* After disconnect.  is_broken: we did not end the connection ourselves.
 * reason: of the broker's DISCONNECT, or 0.  Returns 1 if the broker hung up
 * over a message, so that the next connection is likely to last. */
int delivery_disconnected(struct delivery *d, int is_broken, int reason);
void delivery_close(struct delivery *d);

#endif
