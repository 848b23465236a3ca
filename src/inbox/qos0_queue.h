/* SPDX-License-Identifier: MIT */
/*
 * QoS 0 commands that could not be stored yet.  The broker never sends such a
 * command again, so it waits in bounded memory and the engine retries it.
 *
 * Commands are stored in the order of their arrival, whatever their QoS.  The
 * transport's and the engine's threads both use the queue and the receiver, so a
 * lock (`gate`) guards them.
 */
#ifndef POSTBAG_SRC_QOS0_QUEUE_H
#define POSTBAG_SRC_QOS0_QUEUE_H

#include "inbox/receiver.h"

enum { QOS0_QUEUE_BYTES = 1 << 20 };

struct qos0_entry;

struct qos0_queue {
    struct shared *shared;
    const struct log *log;
    uint32_t accept_ms;
    struct postbag_gate *gate;
    struct qos0_entry *first, *last;
    size_t bytes;
    atomic_uint count; /* the number of entries; may be read without the gate */
    /* Time of the next try; used only by the engine's thread. */
    int64_t retry_us;
};

/* Fails if the port cannot create a gate. */
POSTBAG_CHECK int postbag__qos0_open(struct qos0_queue *q,
    struct shared *shared, const struct log *log, uint32_t accept_ms);
/* Stores an incoming message of any QoS, after the queued ones.  For QoS 1,
 * acknowledge the message only if this returns OK.  For QoS 0 it never fails: the
 * message is stored, queued or counted as lost.  Call it on the transport's
 * thread. */
POSTBAG_CHECK int postbag__qos0_accept(struct qos0_queue *q, struct receiver *r,
    uint32_t generation, const struct postbag_frame *f, unsigned qos);
/* Stores at most one queued command.  Call on the engine's thread. */
void postbag__qos0_step(
    struct qos0_queue *q, struct receiver *r, int64_t now_us);
int64_t postbag__qos0_deadline(const struct qos0_queue *q);
/* Try once more to store the queued commands, and log the rest as lost.  Call
 * it only when no more messages can arrive.  Accepts a zeroed queue. */
void postbag__qos0_close(struct qos0_queue *q, struct receiver *r);

#endif
