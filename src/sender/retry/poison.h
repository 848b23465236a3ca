/* SPDX-License-Identifier: MIT */
/*
 * Finds a message that ends the connection (the rules are in suspicion.h) or the
 * process (crash_marks.h).  Such a *suspect* is set aside in the held queue,
 * tried alone, and dead once the same connection has accepted another message.
 * Its stored error says that it is a suspect.
 *
 * A broker may also hang up because it refuses a topic.  That blocks the topic
 * (probe.h), and counts against no message.
 */
#ifndef POSTBAG_SRC_SENDER_RETRY_POISON_H
#define POSTBAG_SRC_SENDER_RETRY_POISON_H

#include "mqtt/mailbox.h"
#include "sender/retry/probe.h"
#include "sender/retry/suspicion.h"

struct poison {
    struct sender_context *ctx;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    struct probe *probe;

    struct suspicion suspicion;
    uint32_t hang_ups;      /* over refusals, since the last PUBACK */
    uint32_t suspect_topic; /* of the last suspect ... */
    uint32_t suspects;      /* ... and how many it has had in a row */

    /* This connection. */
    struct slot denied; /* the last message that was not authorized ... */
    int64_t denied_us;  /* ... and when; 0: none */
    struct slot lost;   /* a message in flight at its end; the probe, if any */
    int lost_probe, lost_batch;
};

/* What is known against a row. */
struct evidence {
    int is_suspect; /* of ending connections */
    int crashes;
};

void postbag__poison_link_up(struct poison *p);
/* The broker has accepted or refused the message itself. */
void postbag__poison_note_answer(
    struct poison *p, const struct slot *slot, const struct settled *result);
/* For each message in flight at a disconnect, and then once. */
void postbag__poison_note_lost(struct poison *p, const struct slot *slot);
POSTBAG_CHECK int postbag__poison_disconnect(
    struct poison *p, enum suspicion_end end);

/* Before a row of the log, or a held one, is sent.  Return an attempt_result. */
POSTBAG_CHECK int postbag__poison_check(
    struct poison *p, int lane, struct entry *e);
POSTBAG_CHECK int postbag__poison_check_held(
    struct poison *p, int64_t seq, int64_t now_us, struct evidence *out);
/* The row is sent next: commits its crash mark, if it needs one. */
POSTBAG_CHECK int postbag__poison_mark(
    struct poison *p, int which, int64_t seq, const struct evidence *against);

#endif
