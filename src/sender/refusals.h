/* SPDX-License-Identifier: MIT */
/*
 * Decides whether a refusal is the message's fault.  Pure.
 *
 * A few refused messages each use their attempts.  Many mean that the broker is
 * at fault, as with a wrong ACL: they are parked (probe.h).  The exception is
 * a message on a topic that the broker has just accepted.
 */
#ifndef POSTBAG_SRC_SENDER_REFUSALS_H
#define POSTBAG_SRC_SENDER_REFUSALS_H

#include <stdint.h>

enum { REFUSALS_FEW = 100, REFUSALS_TOPICS = 64 };

struct topic_record {
    uint32_t hash;  /* 0: unused */
    uint8_t streak; /* messages refused since one was accepted */
    uint8_t lanes;  /* bit i: refused in lane i since _forget_lane */
};

struct refusals {
    uint32_t messages; /* refused in this episode, up to FEW + 1; 0: none */
    uint32_t oldest;   /* the record to replace next */
    struct topic_record topics[REFUSALS_TOPICS];
};

/* Continue an episode with so many messages. */
void postbag__refusals_start(struct refusals *r, uint32_t messages);
/* is_new: not a repeat of a message that uses its attempts.  Returns 1 if the
 * message should be parked. */
int postbag__refusals_note(
    struct refusals *r, uint32_t topic, int lane, int is_new);
/* Returns 1 if the broker had kept refusing the topic. */
int postbag__refusals_note_accepted(struct refusals *r, uint32_t topic);

/* Does the broker keep refusing the topic, also since _forget_lane? */
int postbag__refusals_is_denied(struct refusals *r, uint32_t topic, int lane);
void postbag__refusals_forget_lane(struct refusals *r, int lane);

#endif
