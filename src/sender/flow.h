/* SPDX-License-Identifier: MIT */
/*
 * Flow control of the connection: how much may be in flight, when the next
 * message may leave, and when to stop waiting for the broker.  No SQL.
 *
 * At high rates the transport's mutex becomes the limit.  The transport is then
 * corked: it passes packets on from its next PUBACK callback, where it already
 * holds that mutex.
 */
#ifndef POSTBAG_SRC_SENDER_FLOW_H
#define POSTBAG_SRC_SENDER_FLOW_H

#include "base/burst.h"
#include "sender/ack_timeout.h"
#include "sender/bucket.h"
#include "sender/bulk_limit.h"
#include "sender/context.h"
#include "sender/crash_marks.h"
#include "sender/transfer.h"
#include "sender/window.h"

/* A lane's turn to send. */
struct turn {
    int lane;
    /* The lane gets its fair share, ahead of higher lanes that wait. */
    int is_owed;
    int64_t now_us;
};

/* The result of trying to send a row, unless that is a (negative) error. */
enum attempt_result {
    ATTEMPT_PROCEED = POSTBAG_OK, /* one check has passed; continue */
    ATTEMPT_END_STEP,             /* no lane sends more in this step */
    ATTEMPT_END_LANE,             /* this lane sends no more in this step */
    ATTEMPT_SKIPPED,              /* the row waits; try the next one */
    ATTEMPT_SETTLED,              /* settled unsent; its key is free */
    ATTEMPT_SENT
};

struct flow {
    struct sender_context *ctx;
    const struct crash_marks *marks;

    struct window window;
    struct bulk_limit bulk;
    uint32_t allowed;   /* usable slots now; throttling halves them */
    uint32_t aside;     /* frames in flight that are not rows */
    int is_alone;       /* a suspect is in flight or next: send nothing else */
    int is_isolating;   /* after disconnects: one message at a time */
    uint64_t answered;  /* the highest send of this connection with a verdict */
    int is_blocking;    /* a message found no room beside those in flight */
    uint32_t delivered; /* PUBACKs since the start */
    int64_t last_puback_ms; /* wall clock */
    int64_t next_stamp_us;  /* a burst reads that clock once a millisecond */

    int has_more;         /* a pass ended early: step again at once */
    int64_t throttled_us; /* the broker throttles: no send before this */
    int64_t retry_us;     /* after a local failure: no send before this */
    /* When a waiting row has its tokens; INT64_MAX: no row waits. */
    int64_t paced_us;
    struct bucket pace_rows, pace_bytes;

    struct ack_timeout ack_timeout;
    struct transfer transfer;
    struct overtaking overtaking;
    /* Since when the transport has rejected sends with nothing in flight; 0: it
       has not. */
    int64_t rejected_us;
    int has_id_conflict; /* a PUBACK said that our packet id is in use */

    struct {
        struct burst pubacks;
        uint32_t delivered; /* at the last step */
        int64_t until_us;   /* the cork's end; each PUBACK extends it */
        unsigned is_on;
    } cork;
};

POSTBAG_CHECK int postbag__flow_init(struct flow *f);
void postbag__flow_link_up(struct flow *f, int64_t now_us);
void postbag__flow_link_down(struct flow *f);
/* Must messages be sent one at a time, to find a poison message? */
int postbag__flow_isolates(const struct flow *f);
void postbag__flow_note_suspicion(
    struct flow *f, int isolates, uint64_t answered);
int postbag__flow_is_throttled(const struct flow *f);

/* Begin a step's sends.  Returns 0 if nothing may be sent now. */
int postbag__flow_begin(struct flow *f, int64_t now_us);
void postbag__flow_note_more(struct flow *f);
/* Check pacing and room for a row of this size.  Returns an attempt_result. */
int postbag__flow_admit(
    struct flow *f, const struct turn *t, uint32_t bytes, int is_alone);
/* Is there room for so many more bytes of rows? */
int postbag__flow_has_bytes(
    const struct flow *f, const struct turn *t, uint32_t bytes);
/* Takes a slot and fills it from *message.  Returns EFULL or EAGAIN if there is
 * no room. */
POSTBAG_CHECK int postbag__flow_take(struct flow *f, const struct turn *t,
    const struct slot *message, uint32_t *token_out);
/* Free the slot: the send failed, or its result is recorded. */
void postbag__flow_release(struct flow *f, uint32_t token);
/* The transport has accepted the message in this slot. */
void postbag__flow_sent(struct flow *f, const struct turn *t,
    const struct slot *slot, int is_alone);
/* Does err only mean that the transport has no room or no link just now? */
int postbag__flow_defers(struct flow *f, const struct turn *t, int err);
int postbag__flow_has_room_aside(const struct flow *f);
void postbag__flow_sent_aside(struct flow *f);

/* A result has arrived.  Returns its slot; NULL: it is not for a row of this
 * connection. */
struct slot *postbag__flow_answer(
    struct flow *f, uint32_t token, int64_t now_us);
void postbag__flow_note_puback(struct flow *f, int64_t now_us);
/* The broker turned a message down because of the rate or the connection, not
 * because of the message itself. */
void postbag__flow_note_turned_down(struct flow *f, int reason, int64_t now_us);
/* A result could not be recorded: do not resend its row in a loop. */
void postbag__flow_back_off(struct flow *f, int64_t now_us);

/* Corks or uncorks the transport.  Call it also in steps that send nothing. */
void postbag__flow_cork(struct flow *f, int64_t now_us);
int64_t postbag__flow_ack_timeout_us(const struct flow *f);
/* Why the connection must be closed, or NULL. */
const char *postbag__flow_gives_up(struct flow *f, int64_t now_us);
/* due_us: when the next held row is due. */
int64_t postbag__flow_deadline(
    const struct flow *f, int64_t now_us, int is_paused, int64_t due_us);

#endif
