/* SPDX-License-Identifier: MIT */
/*
 * Holds live values back after the broker has hung up on them.
 *
 * Some brokers answer a forbidden topic or too high a rate by closing the
 * connection.  A value gets no PUBACK, so we cannot know whether it was the cause.
 * A first hang-up without a reason is taken for an outage.  Any other one soon after
 * a value starts a pause, which begins with the next connection.  During the pause,
 * stored messages pass undisturbed, and a poison message among them is found in the
 * usual way.
 *
 * The pause doubles if the hang-up repeats.  But a restarted broker or a reset
 * from the network also looks like a hang-up, and must not lengthen the pause.  So
 * a repeat needs both of these:
 * - The broker gave a reason, or hung up soon after the first value of a topic.
 * - The next attempt to connect succeeds.
 *
 * The pause also doubles if the same stored message is cut off again.  On a slow link,
 * a poison message may need more than one pause to fail without values beside it.
 *
 * A zeroed struct is ready for use.
 */
#ifndef POSTBAG_SRC_VALUE_PAUSE_H
#define POSTBAG_SRC_VALUE_PAUSE_H

#include "mqtt/link.h"

enum { RECENT_TOPICS = 16 };

struct recent_topic {
    char name[96]; /* the start of the topic */
    /* Until this time, a hang-up may be due to the topic.  0 marks a free entry. */
    int64_t until_us;
};

struct value_pause {
    struct recent_topic topics[RECENT_TOPICS]; /* of the current connection */
    /* Until this time, a hang-up may be due to the first value of a topic. */
    int64_t new_topic_us;
    /* Set from a hang-up until the next connection, with link.ends at that
     * hang-up. */
    int is_due;
    uint32_t ends;
    /* The oldest message in flight at the last hang-up, or 0, and whether it was also
     * the oldest at the hang-up before. */
    int64_t seq;
    int is_same_message;
    uint32_t length_s; /* the length that a repeat doubles, or 0 */
    /* When the latest pause ends, or the time of a later hang-up that started none. */
    int64_t end_us;
};

/* Records a sent value, which may cause a hang-up until until_us. */
void postbag__value_pause_note(
    struct value_pause *p, const char *topic, int64_t until_us);
/* Call when the broker has hung up soon after a value.  Logs the recent topics if a
 * pause is due.  `seq` is the oldest stored message that was in flight, or 0. */
void postbag__value_pause_hang_up(
    struct value_pause *p, const struct link *l, int64_t seq, int64_t now_us);
/* Call for each new connection.  Starts the pause if one is due. */
void postbag__value_pause_link_up(
    struct value_pause *p, const struct link *l, int64_t now_us);

#endif
