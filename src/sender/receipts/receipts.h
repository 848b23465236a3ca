/* SPDX-License-Identifier: MIT */
/*
 * End-to-end receipts (option receipt_topic): keeps a delivered message until
 * the consumer confirms it, and finds the lost ones.
 *
 * Each lane has a second cursor, `confirmed`, at which the purge stops, and a
 * window of unconfirmed rows that paces it.  Rows that the cursor has passed
 * before they are confirmed have a copy in outbox_owed.  Only answers cause a
 * resend, never silence.  What is known of single rows is kept in RAM; after a
 * restart the consumer is simply asked again.
 *
 *   receipts.c     the windows, when to ask, the effect of an answer, and saving
 *   resend.c       sends a lost row again
 *   question.c     the wire format of questions and answers, and their repeats
 *   unconfirmed.c  the list of unconfirmed rows and their states (pure)
 *   options.c      checks the options, and inherits those of the last relay
 *   setup.c        switches receipts on and off in the database
 *
 * Lost rows are resent straight from the log, since a held copy would cost far
 * more flash.  Saving `confirmed` costs a page, so it waits for a window of
 * rows or a pause.  A row is not lost while older missing rows still turn up,
 * because a worker is then catching up.
 */
#ifndef POSTBAG_SRC_SENDER_RECEIPTS_H
#define POSTBAG_SRC_SENDER_RECEIPTS_H

#include "base/arena.h"
#include "mqtt/result_queue.h"
#include "outbox/lane.h"
#include "outbox/receipt_store.h"
#include "outbox/row.h"
#include "outbox/streams.h"
#include "sender/context.h"
#include "sender/cursor.h"
#include "sender/expiry/expiry.h"
#include "sender/flow.h"
#include "sender/held_queue.h"
#include "sender/pauses.h"
#include "sender/receipts/question.h"
#include "sender/receipts/unconfirmed.h"
#include "sender/status.h"
#include "sender/transmit.h"
#include "sender/window.h"

struct receipts {
    struct sender_context *ctx;
    const struct pauses *pauses;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    const struct expiry *expiry;
    struct transmit *transmit;

    /* ctx->config is one of these two: */
    const struct postbag_config *own_config;
    struct postbag_config inherited; /* with the stored receipt options */
    struct arena inherited_texts;
    char answer_topic[QUESTION_TOPIC_SIZE]; /* the topic to subscribe to */

    int is_on;      /* receipts are on, and their state is loaded */
    int is_adopted; /* the stored options are ours, so messages may leave */
    int is_ending;  /* they are being switched off, so messages wait */
    struct receipt_change change;
    struct {
        int64_t confirmed; /* as saved */
        /* Rows in (read, read_end] were delivered before the load, and are not
           in the list yet. */
        int64_t read, read_end;
        uint32_t window; /* shrinks on loss; up to option receipt_window */
    } lanes[POSTBAG__LANES];
    uint32_t unit_bytes; /* a row's weight is 1 + its bytes / unit_bytes */
    int64_t delivered_us;
    /* Before this time, a pause in deliveries causes no question. */
    int64_t pause_ask_us;
    int64_t first_ask_us; /* first question since the load; 0: none yet */
    int64_t save_us;      /* INT64_MAX: nothing to save */
    struct unconfirmed_list list;
    struct question question;
    struct streams streams;
};

/* ---- the path of a message; without receipts, these change nothing ---- */

/* Does the window allow this row's first send? */
int postbag__receipts_admit(
    const struct receipts *r, int lane, const struct row *row);
/* Does it allow one more row in this batch, which is not in flight yet? */
int postbag__receipts_admit_batch(
    const struct receipts *r, int lane, const struct slot *batch);
/* Call before a PUBACK is recorded, so that _delivered cannot fail.  ENOMEM. */
POSTBAG_CHECK int postbag__receipts_reserve(struct receipts *r);
/* The broker has accepted the row: wait for its receipt. */
void postbag__receipts_delivered(struct receipts *r, const struct slot *slot);

/* Bit i: the consumer lacks a row of lane i. */
int postbag__receipts_lost_lanes(const struct receipts *r);
/* Send the lane's oldest lost row again.  Returns an attempt_result or an
 * error; ATTEMPT_SKIPPED if no row may be resent now. */
POSTBAG_CHECK int postbag__receipts_resend(
    struct receipts *r, const struct turn *t);
/* The resend has ended, with whatever result; later answers decide. */
void postbag__receipts_resent(struct receipts *r, int64_t seq);

/* ---- for sender.c: lifecycle, in the order of the calls ---- */

POSTBAG_CHECK int postbag__receipts_check_options(
    const struct postbag_config *config, struct postbag_fault *why);
/* Point ctx->config to the relay's own options, or to the inherited ones. */
POSTBAG_CHECK int postbag__receipts_choose_config(struct receipts *r);
/* After the cursors are loaded: switch receipts on or off in the database. */
POSTBAG_CHECK int postbag__receipts_load(struct receipts *r);
void postbag__receipts_log_inherited(const struct receipts *r);
/* The lease is lost: forget all that was loaded. */
void postbag__receipts_abandon(struct receipts *r);
void postbag__receipts_close(struct receipts *r);

/* ---- for sender.c: a step ---- */

/* Take answers, and ask if that is due. */
POSTBAG_CHECK int postbag__receipts_step(struct receipts *r, int64_t now_us);
/* Ask at the next pause in deliveries, however recent the last question is. */
void postbag__receipts_hurry(struct receipts *r);
/* Save the confirmed cursors if that is due, or at once if force. */
POSTBAG_CHECK int postbag__receipts_save(
    struct receipts *r, int64_t now_us, int force);
int64_t postbag__receipts_deadline(const struct receipts *r);
/* Fill the fields about receipts. */
void postbag__receipts_report(
    const struct receipts *r, struct sender_waits *out);

/* ---- the connection ---- */

void postbag__receipts_link_up(struct receipts *r);
/* Takes a message on answer_topic; `receipts` is the struct.  Any thread; never
 * blocks. */
void postbag__receipts_take_answer(
    void *receipts, const struct postbag_frame *f);
/* The result of a frame that is not a row, and so may be a question. */
void postbag__receipts_settle_aside(
    struct receipts *r, const struct settled *result);
/* Why the connection must be closed, or NULL. */
const char *postbag__receipts_gives_up(
    const struct receipts *r, int64_t now_us);

#endif
