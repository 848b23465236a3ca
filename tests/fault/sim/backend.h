/* SPDX-License-Identifier: MIT */
/*
 * Simulates a back end ("consumer") that sends receipts, as described under
 * "Receipts" in docs/wire-format.md. The broker in front of it loses some messages
 * after it has acknowledged them.
 *
 * The back end processes each packet after a random delay. So the relay's request
 * for a receipt can overtake a message.
 *
 * Only episodes that set params.loses use this back end.
 */
#ifndef POSTBAG_SIM_BACKEND_H
#define POSTBAG_SIM_BACKEND_H

#include "model.h"
#include "postbag/transport.h"

#define BACKEND_TOPIC "receipts"

enum { BACKEND_QUEUE = 200, BACKEND_TEXT = 4096, BACKEND_STREAMS = 64 };

/* A packet that the broker has acknowledged and the consumer has not
 * processed. */
struct queued {
    int64_t at_us;
    /* The message's index in model.messages, or -1 for a request for a receipt. */
    int message;
    int64_t seq;
    /* The predecessor's seq or 0, and its stream id. */
    int64_t after;
    char after_stream[33];
    /* For a request, its JSON payload. For a message, its stream id. */
    char text[BACKEND_TEXT];
};

struct backend {
    struct queued queue[BACKEND_QUEUE];
    int count;
    int64_t away_until_us;
    /* The last connection on which an answer said that predecessors are checked. */
    uint64_t ordered_connection;
    char streams[BACKEND_STREAMS][33];
    unsigned stream_count;
    /* The messages that the back end has received. Bit i of got[seq] is set if the
     * message with this seq has arrived under the stream id streams[i]. */
    uint64_t got[MODEL_MESSAGES + 1];
};

/* Queues a packet that the broker has accepted, for the back end. m is its
 * message, or NULL if the packet is a request for a receipt. */
void backend_accept(
    struct world *w, const struct postbag_frame *f, const struct message *m);
/* Makes the back end forget the messages from a random seq on. It spares those that
 * the gateway has purged, since nothing can bring them back. */
void backend_restore(struct world *w);
void backend_step(struct world *w);
/* Returns the time of the next event, or INT64_MAX if there is none. */
int64_t backend_next_us(const struct world *w);
/* Returns 1 if the queue is empty and the database has no unconfirmed
 * message. */
int backend_is_idle(const struct world *w);

#endif
