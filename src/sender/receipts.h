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
 */
#ifndef POSTBAG_SRC_SENDER_RECEIPTS_H
#define POSTBAG_SRC_SENDER_RECEIPTS_H

#include "sender/held_queue.h"
#include "sender/question.h"
#include "sender/receipt_setup.h"

struct receipts {
    struct sender_context *ctx;
    const struct pauses *pauses;
    const struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;

    int is_on;      /* and loaded */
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
    uint32_t unit_bytes; /* a row counts once, and again for each of these */
    int64_t delivered_us;
    int64_t pause_ask_us; /* a pause in deliveries causes no question before */
    int64_t first_ask_us; /* since the load; 0: no question yet */
    int64_t save_us;      /* INT64_MAX: nothing to save */
    struct unconfirmed_list list;
    struct question question;
    struct streams streams;
};

/* After the cursors are loaded: switch receipts on or off in the database. */
POSTBAG_CHECK int postbag__receipts_load(struct receipts *r);
/* Forget everything and free the memory. */
void postbag__receipts_abandon(struct receipts *r);

/* Take answers, and ask if that is due. */
POSTBAG_CHECK int postbag__receipts_step(struct receipts *r, int64_t now_us);
/* Ask at the next pause in deliveries, however recent the last question is. */
void postbag__receipts_hurry(struct receipts *r);
/* Since when the consumer has failed to confirm a row that it was asked about;
 * 0: there is none.  Negative for a time before this boot. */
int64_t postbag__receipts_asked_us(const struct receipts *r);
/* Save the confirmed cursors if that is due, or at once if force. */
POSTBAG_CHECK int postbag__receipts_save(
    struct receipts *r, int64_t now_us, int force);
int64_t postbag__receipts_deadline(const struct receipts *r);

/* Does the window allow this row's first send? */
int postbag__receipts_admit(
    const struct receipts *r, int lane, const struct row *row);
/* Does it allow one more row in this batch, which is not in flight yet? */
int postbag__receipts_admit_batch(
    const struct receipts *r, int lane, const struct slot *batch);
/* Does the window of some lane allow no first send? */
int postbag__receipts_is_full(const struct receipts *r);
/* Call before a PUBACK is recorded, so that _delivered cannot fail. */
POSTBAG_CHECK int postbag__receipts_reserve(struct receipts *r);
void postbag__receipts_delivered(struct receipts *r, const struct slot *slot);

/* The lane's oldest lost row, if the window allows a resend; else NULL.  Valid
 * until the next call of another function. */
struct receipt *postbag__receipts_next_lost(struct receipts *r, int lane);
/* Returns 1 if the row was resent too often and is now a dead letter, 0 if it
 * may be resent, or an error. */
POSTBAG_CHECK int postbag__receipts_give_up(
    struct receipts *r, struct receipt *lost);
/* It will not be sent again.  state: RECEIPT_DONE or a later one. */
void postbag__receipts_lapse(
    struct receipts *r, struct receipt *lost, enum receipt_state state);
void postbag__receipts_resending(struct receipts *r, struct receipt *lost);
/* The resend has ended, with whatever result: the next answers will tell. */
void postbag__receipts_resent(struct receipts *r, int64_t seq);

#endif
