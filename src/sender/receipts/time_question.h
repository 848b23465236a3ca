/* SPDX-License-Identifier: MIT */
/*
 * Asks the back end for its time, if the gateway's clock is in doubt and no receipt
 * has given the time for an hour.  See "The time" in docs/wire-format.md.
 *
 * Nothing waits for this question, so it shares no state with the question for
 * receipts.  It goes with QoS 0, on a connection that is up anyway.  It therefore has
 * no PUBACK whose absence would end the connection, or whose reason code would raise
 * a warning.  Neither the question nor its answer changes the database.
 */
#ifndef POSTBAG_SRC_SENDER_TIME_QUESTION_H
#define POSTBAG_SRC_SENDER_TIME_QUESTION_H

#include <stdatomic.h>

#include "sender/context.h"
#include "sender/transmit.h"

struct time_question {
    struct sender_context *ctx;
    struct transmit *transmit;

    int64_t due_us;      /* when to ask next, if the clock is then in doubt */
    int64_t asked_us;    /* when the last question was sent */
    uint32_t unanswered; /* the questions since the last answer */
    char nonce[17];      /* of the last question; "" once that is answered */
    /* The newest answer, from the transport's thread. */
    char *_Atomic arrival;
};

/* Sends the question if it is due.  It needs no timer, because the engine takes a
 * step every poll_ms.  Call it outside a transaction. */
void postbag__time_question_ask(struct time_question *t, int64_t now_us);
/* Returns 1 if this message from the answer topic is meant for a question for the
 * time, and then queues it.  Any thread may call this, and it never blocks. */
int postbag__time_question_arrived(
    struct time_question *t, const struct postbag_frame *frame);
/* Applies the queued answer, if there is one.  An answer that cannot be read, as for
 * lack of memory, counts as lost. */
void postbag__time_question_take_answer(struct time_question *t);
/* Applies the member time_ms of any valid answer, and postpones the next question.
 * time_ms is 0 if the answer has none.  asked_us is when its question was first
 * sent. */
void postbag__time_question_learn(
    struct time_question *t, int64_t time_ms, int64_t asked_us);
/* Frees the queued answer. */
void postbag__time_question_close(struct time_question *t);

#endif
