/* SPDX-License-Identifier: MIT */
/*
 * The topics that a local broker has refused as not authorized.  The state is
 * in memory only, and belongs to the section's thread.
 *
 * The rows of a blocked topic wait unsent.  In each round of probes, its oldest
 * row is sent.  If that is refused, one later row follows at once: it shows
 * whether the broker refuses the topic or only the first message.  Any accepted
 * row unblocks the topic.
 *
 * The caller scans the inbox in order, and asks what to do with each row.
 */
#ifndef POSTBAG_SRC_BRIDGE_BLOCKED_H
#define POSTBAG_SRC_BRIDGE_BLOCKED_H

#include <stddef.h>
#include <stdint.h>

struct blocked_topic {
    uint64_t hash;
    int is_blocked;          /* 0: unblocked, but older rows are unsent */
    int needs_probe;         /* in this round */
    int64_t oldest;          /* the first refused arrival */
    int64_t tried;           /* the second probe is the first row after this */
    int64_t second_until_ms; /* that probe may be sent before this time */
    int64_t accepted;        /* the arrival that unblocked it */
    uint64_t accepts;        /* blocked.accepts when the topic was blocked */
};

/* Start with zeros. */
struct blocked {
    struct blocked_topic *topics; /* sorted by hash */
    size_t count;
    int is_probing;
    uint32_t rounds;  /* since the list was last empty */
    uint64_t accepts; /* accepted rows of all topics */
};

enum blocked_action {
    BLOCKED_SEND,
    BLOCKED_SEND_ALONE,
    BLOCKED_WAIT,
    BLOCKED_DISPLACE /* dead-letter it, to free space for other topics */
};

/* In all calls, `topic` is the hash of its name. */
enum blocked_action blocked_action(const struct blocked *b, uint64_t topic,
    int64_t arrival, int64_t now_ms, int is_inbox_full);
/* Has the broker accepted a later row of this topic? */
int blocked_is_overtaken(
    const struct blocked *b, uint64_t topic, int64_t arrival);
/* Is this the first refused row of its topic? */
int blocked_is_oldest(const struct blocked *b, uint64_t topic, int64_t arrival);

/* OK or ENOMEM. */
int blocked_note_refused(
    struct blocked *b, uint64_t topic, int64_t arrival, int64_t now_ms);
/* Records an accepted row.  If that unblocks the topic, returns its oldest
 * refused arrival; otherwise 0. */
int64_t blocked_note_accepted(
    struct blocked *b, uint64_t topic, int64_t arrival);

/* Begin a round, or continue an interrupted one.  Then scan from the start. */
void blocked_begin_probes(struct blocked *b);
/* The scan has passed the last row.  Forgets the topics that have no rows
 * left. */
void blocked_end_scan(struct blocked *b);
void blocked_free(struct blocked *b);

#endif
