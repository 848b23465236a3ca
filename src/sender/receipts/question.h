/* SPDX-License-Identifier: MIT */
/*
 * The exchange with the consumer: asks which messages it has, repeats the
 * question until an answer comes, and marks what the answer confirms.  See
 * "Receipts" in docs/wire-format.md.  One question is open at a time.  Like the
 * health message, it bypasses the outbox.
 *
 * The question and its answer must both fit the broker's size limit.  Not every
 * broker announces that, so each repeat also names fewer rows.
 */
#ifndef POSTBAG_SRC_SENDER_QUESTION_H
#define POSTBAG_SRC_SENDER_QUESTION_H

#include "mqtt/result_queue.h"
#include "outbox/streams.h"
#include "sender/context.h"
#include "sender/receipts/unconfirmed.h"
#include "sender/transmit.h"

/* receipt_topic and the longest suffix. */
enum { QUESTION_TOPIC_SIZE = 255 + sizeof("/answer"), QUESTION_ARRIVALS = 4 };

struct question {
    struct sender_context *ctx;
    struct transmit *transmit;
    struct unconfirmed_list *list;
    const struct streams *streams;

    int is_open;
    int was_truncated;     /* the last one could not name every row */
    char stream[33];       /* the stream of all its rows */
    const char *source;    /* the source of all its rows */
    int64_t upto;          /* every copy has named its rows up to here */
    size_t cost;           /* of the last copy; see number_cost */
    size_t max_cost;       /* learnt from unanswered copies; 0: no limit */
    int64_t opened_us;     /* when its rows were marked as asked */
    int64_t sent_us;       /* when its last copy was sent */
    int64_t repeat_us;     /* when its next copy is due */
    int64_t round_trip_us; /* of the last answer */
    uint32_t copies;       /* on this connection */
    int is_in_flight;      /* a copy waits for its PUBACK */
    int was_cut;           /* a disconnect came before that PUBACK */

    /* Shared with the transport's thread: */
    atomic_uint nonce[2];
    char *_Atomic arrivals[QUESTION_ARRIVALS]; /* payloads with the nonce */
};

/* Mark the rows to ask about. */
POSTBAG_CHECK int postbag__question_open(struct question *q, int64_t now_us);
/* Send a copy of the open question.  No transaction may be open. */
void postbag__question_send(struct question *q, int64_t floor, int64_t now_us);
/* Forget the question and free what has arrived. */
void postbag__question_close(struct question *q);
void postbag__question_link_up(struct question *q);
/* The result of a frame that is not a row. */
void postbag__question_settle(struct question *q, const struct settled *result);
/* When the PUBACK is overdue; INT64_MAX: none is awaited. */
int64_t postbag__question_timeout(const struct question *q);

/* A message on the answer topic.  Any thread; never blocks. */
void postbag__question_arrived(
    struct question *q, const struct postbag_frame *frame);
/* Returns 1 if the question is answered, 0 if not, or an error.  An answer sets
 * is_confirmed on each asked row that the consumer has. */
POSTBAG_CHECK int postbag__question_take_answer(
    struct question *q, int64_t now_us);

#endif
