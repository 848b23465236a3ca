/* SPDX-License-Identifier: MIT */
/*
 * Holds live values back after the broker has hung up on them.
 *
 * Some brokers answer a forbidden topic or too high a rate by closing the
 * connection.  A value gets no PUBACK, so we cannot know whether it was the cause.
 * A pause begins with the next connection.  During it, stored messages pass
 * undisturbed, and a poison message among them is found in the usual way.
 *
 * A reset from the network also looks like a hang-up, and must start no pause.  So a
 * hang-up is a *strike* against the values only in these cases:
 * - The broker gave a reason.  That starts a pause at once.
 * - The connection bore values for only a few seconds.
 * - It came right after a *suspect*: a topic that also came right before the last
 *   hang-up, and that no connection has survived since.
 *
 * The second strike in a row starts a pause, and each further one doubles it.  But
 * if the next attempt to connect fails, the broker was restarting, and the pause
 * does not grow.
 *
 * A pause also starts or doubles if the same stored message is cut off again.  On a
 * slow link, a poison message may need several pauses to fail without values.
 *
 * The first pause lasts 10 s, and the longest 43 minutes.  A link that is reset every
 * few seconds also causes pauses of 10 s.  A broker that limits the rate causes none if
 * it hangs up without a reason, and later than 5 s into each connection.
 *
 * A zeroed struct is ready for use.
 */
#ifndef POSTBAG_SRC_VALUE_PAUSE_H
#define POSTBAG_SRC_VALUE_PAUSE_H

#include "mqtt/link.h"

enum { RECENT_TOPICS = 16 };

struct recent_topic {
    char name[96]; /* the start of the topic */
    uint32_t hash; /* of the whole topic */
    /* Until this time, a hang-up may be due to the topic.  0 marks a free entry. */
    int64_t until_us;
    int64_t prompt_us; /* until this time, a hang-up comes right after it */
};

struct suspect_topic {
    uint32_t hash;
    /* The prompt_us of its first value since the last hang-up, or 0. */
    int64_t prompt_us;
};

struct value_pause {
    struct recent_topic topics[RECENT_TOPICS]; /* of the current connection */
    struct suspect_topic suspects[RECENT_TOPICS];
    size_t suspect_count;
    int has_strike; /* the last hang-up was a strike */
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
void postbag__value_pause_note(struct value_pause *p, const struct link *l,
    const char *topic, int64_t now_us, int64_t until_us);
/* Returns 1 if the connection has been open to values for more than a few seconds. */
int postbag__value_pause_has_lasted(
    const struct value_pause *p, const struct link *l, int64_t now_us);
/* Returns 1 if a pause lasts that is longer than the first of a series. */
int postbag__value_pause_is_repeat(const struct value_pause *p, int64_t now_us);
/* Call when the broker has hung up soon after a value.  Logs the recent topics if a
 * pause is due.  `seq` is the oldest stored message that was in flight, or 0. */
void postbag__value_pause_hang_up(
    struct value_pause *p, const struct link *l, int64_t seq, int64_t now_us);
/* Call for a hang-up that no value can have caused.  It ends a series of strikes. */
void postbag__value_pause_acquit(struct value_pause *p);
/* Call for each new connection.  Starts the pause if one is due. */
void postbag__value_pause_link_up(
    struct value_pause *p, const struct link *l, int64_t now_us);

#endif
