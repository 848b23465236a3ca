/* SPDX-License-Identifier: MIT */
/*
 * Tracks the *blocked* topics: those that a local broker forbids, with a reason
 * code or by closing the connection.  The inbox rows of a blocked topic wait
 * unsent.  The caller scans the inbox in order, and asks this module what to do
 * with each row.
 *
 * In each round of probes, the oldest row of each blocked topic is sent.  If the
 * broker refuses that row, a later row follows at once as a second probe.  The
 * second probe shows whether the broker refuses the whole topic, or only the first
 * message.  Any accepted row unblocks the topic.
 *
 * The state is in memory only, and belongs to the thread of one [forward] section.
 */
#ifndef POSTBAG_SRC_BRIDGE_BLOCKED_H
#define POSTBAG_SRC_BRIDGE_BLOCKED_H

#include <stddef.h>
#include <stdint.h>

struct blocked_topic {
    uint64_t hash;
    /* 0 once the broker accepts the topic again.  The entry is kept until the scan
     * ends, because older rows of the topic must still be sent. */
    int is_blocked;
    /* The topic has not yet been probed in this round. */
    int needs_probe;
    /* Arrival number of the oldest refused inbox row. */
    int64_t oldest;
    /* The arrival number of the topic's newest refused row.  When a probe is
     * refused, we try one more row, in case the broker objects only to that
     * message.  This *second probe* is the topic's first row after `tried`. */
    int64_t tried;
    int64_t second_until_ms; /* the second probe may be sent until this time */
    /* The arrival number of the accepted row that unblocked the topic. */
    int64_t accepted;
    /* A copy of the counter `accepts` in struct blocked, taken when this topic
     * became blocked.  If the counter has risen since, the broker accepts other
     * topics.  Only then may this topic's rows be made dead to free space in a full
     * inbox. */
    uint64_t accepts;
    /* Set if the broker may simply be down, rather than refusing this topic.  It is
     * set if both of these were true at the topic's last refusal:
     * - The only sign of the refusal was a lost connection.
     * - The broker had accepted no row since this topic became blocked.
     *
     * While this is set, no row of the topic may be made dead to free space. */
    int may_be_outage;
};

/* The list of topics that the local broker refuses.  Initialize it with zeros. */
struct blocked {
    struct blocked_topic *topics; /* sorted by hash */
    size_t count;
    int is_probing;
    /* How many rounds of probes have begun since the list was last empty.  The
     * backoff between rounds grows with this number. */
    uint32_t rounds;
    /* The number of rows that the broker has accepted, on any topic. */
    uint64_t accepts;
};

enum blocked_action {
    BLOCKED_SEND,
    BLOCKED_SEND_ALONE,
    BLOCKED_WAIT,
    /* Make the row dead, to free space in a full inbox for other topics. */
    BLOCKED_DISPLACE
};

/* Decides what to do with the inbox row `arrival`, given which topics the broker
 * refuses.  Here and in the functions below, `topic` is the hash of the topic's
 * name. */
enum blocked_action blocked_action(const struct blocked *b, uint64_t topic,
    int64_t arrival, int64_t now_ms, int is_inbox_full);
int blocked_has(const struct blocked *b, uint64_t topic);
/* Returns 1 if the row with the number `arrival` has been overtaken: the broker has
 * accepted a newer row, which unblocked the topic.  If the broker refuses an
 * overtaken row, it objects to that row alone, not to the topic. */
int blocked_is_overtaken(
    const struct blocked *b, uint64_t topic, int64_t arrival);
/* Returns 1 if this is the oldest refused row of its topic. */
int blocked_is_oldest(const struct blocked *b, uint64_t topic, int64_t arrival);

/* Records that the broker refused this row, and blocks its topic.  Set is_silent if
 * the broker closed the connection instead of giving a reason for the refusal.
 * Returns OK or ENOMEM. */
int blocked_note_refused(struct blocked *b, uint64_t topic, int64_t arrival,
    int64_t now_ms, int is_silent);
/* Records that the broker accepted this row.  If the topic was blocked, unblocks it
 * and returns the arrival number of the topic's oldest refused row.  Otherwise
 * returns 0. */
int64_t blocked_note_accepted(
    struct blocked *b, uint64_t topic, int64_t arrival);

/* Begins a round in which each blocked topic gets a probe, or continues an
 * interrupted round.  The caller must then scan the inbox from its start. */
void blocked_begin_probes(struct blocked *b);
/* Abandons the current round of probes.  blocked_begin_probes will then start
 * afresh with every blocked topic, instead of continuing with the topics that this
 * round has not reached. */
void blocked_cancel_probes(struct blocked *b);
/* Call this when the scan of the inbox has passed the last row.  It ends the round
 * of probes, and forgets the topics that are unblocked or have no rows left. */
void blocked_end_scan(struct blocked *b);
void blocked_free(struct blocked *b);

#endif
