/* SPDX-License-Identifier: MIT */
/*
 * A model of the back end ("consumer") behind a broker that loses messages after
 * their PUBACK. It follows "Receipts" in docs/wire-format.md. It processes
 * packets after random delays, so the relay's request for a receipt (a
 * "question") can overtake a message. Nothing here runs unless params.loses is
 * set.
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
    /* The JSON of the request, or the message's stream id. */
    char text[BACKEND_TEXT];
};

struct backend {
    struct queued queue[BACKEND_QUEUE];
    int count;
    int64_t away_until_us;
    char streams[BACKEND_STREAMS][33];
    unsigned stream_count;
    /* got[seq] has one bit per stream, set if that seq has arrived in it. */
    uint64_t got[MODEL_MESSAGES + 1];
};

/* Queues a packet that the broker has accepted, for the back end. m is its
 * message, or NULL if the packet is a request for a receipt. */
void backend_accept(
    struct world *w, const struct postbag_frame *f, const struct message *m);
void backend_step(struct world *w);
/* Returns the time of the next event, or INT64_MAX if there is none. */
int64_t backend_next_us(const struct world *w);
/* Returns 1 if the queue is empty and the database has no unconfirmed
 * message. */
int backend_is_idle(const struct world *w);

#endif
