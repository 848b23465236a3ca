/* SPDX-License-Identifier: MIT */
/*
 * What the broker has recently done with each topic.  Pure.
 *
 * A topic is *blocked* after three refused messages in a row, if those used no
 * attempts.  Topics are known by their hash.  If the table forgets one, its next
 * message is simply sent again.
 */
#ifndef POSTBAG_SRC_SENDER_RETRY_TOPICS_H
#define POSTBAG_SRC_SENDER_RETRY_TOPICS_H

#include <stdint.h>

/* So many refused messages use their attempts before the broker is blamed. */
enum { FIRST_REFUSALS = 100, KNOWN_TOPICS = 128 };

struct topic {
    int64_t accepted; /* the highest such seq since it was blocked; 0: none */
    int64_t refused;  /* seq of the last such message */
    uint32_t hash;
    uint8_t refusals; /* messages in a row */
    uint8_t is_blocked;
    uint8_t probed;  /* bit i: lane i has had its probe of this round */
    uint8_t is_idle; /* not refused since postbag__topics_forget_idle */
};

/* Start with all zeros. */
struct topics {
    uint32_t count, blocked, next_to_replace;
    uint32_t refusals; /* messages, up to FIRST_REFUSALS + 1 */
    int accepts; /* a message was accepted since a topic began to be refused */
    struct topic all[KNOWN_TOPICS];
};

/* NULL if nothing is known of the topic. */
struct topic *postbag__topics_find(struct topics *t, uint32_t hash);

enum refusal {
    REFUSAL_OF_MESSAGE, /* it must use its attempts */
    REFUSAL_UNCLEAR,    /* it does, unless many messages are refused */
    REFUSAL_OF_TOPIC    /* it does only if a later one of its topic passed,
                           or once if the topic was passing until now */
};
/* is_new: not a repeat of a message that uses its attempts.  Returns 1 if the
 * broker is to blame, so that the message waits without using an attempt. */
int postbag__topics_note_refusal(struct topics *t, uint32_t hash, int64_t seq,
    enum refusal refusal, int is_new);
/* Blocks the topic at once. */
void postbag__topics_block(struct topics *t, uint32_t hash);
/* Returns 1 if the topic was blocked.  The broker's rules have then changed, so
 * every blocked topic gets another try. */
int postbag__topics_note_accepted(struct topics *t, uint32_t hash, int64_t seq);
/* Unblocks the topics that were not refused since the last call. */
void postbag__topics_forget_idle(struct topics *t);

#endif
