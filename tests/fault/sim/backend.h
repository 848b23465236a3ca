/* SPDX-License-Identifier: MIT */
/*
 * A model of the consumer behind a broker that loses what it has acknowledged.
 * The consumer follows "Receipts" in docs/wire-format.md.  Its workers take
 * random times, so a question can overtake a message.  Without params.loses
 * nothing here runs.
 */
#ifndef POSTBAG_SIM_BACKEND_H
#define POSTBAG_SIM_BACKEND_H

#include "book.h"
#include "postbag/transport.h"

#define BACKEND_TOPIC "receipts"

enum { BACKEND_QUEUE = 200, BACKEND_TEXT = 4096, BACKEND_STREAMS = 64 };

/* A packet that the broker has acknowledged and the consumer has not
 * processed. */
struct queued {
    int64_t at_us;
    int message; /* -1: a question */
    int64_t seq;
    char text[BACKEND_TEXT]; /* the question, or the message's stream */
};

struct backend {
    struct queued queue[BACKEND_QUEUE];
    int count;
    int64_t away_until_us;
    char streams[BACKEND_STREAMS][33];
    unsigned stream_count;
    uint64_t got[BOOK_MESSAGES + 1]; /* by seq: a bit for each stream */
};

/* Queues a message that the broker has accepted, or a question if m is NULL. */
void backend_accept(
    struct world *w, const struct postbag_frame *f, const struct message *m);
void backend_step(struct world *w);
/* Returns the time of the next event, or INT64_MAX if there is none. */
int64_t backend_next_us(const struct world *w);
/* Returns 1 if the queue is empty and the database has no unconfirmed
 * message. */
int backend_is_at_rest(const struct world *w);

#endif
