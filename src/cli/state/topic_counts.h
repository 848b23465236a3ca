/* SPDX-License-Identifier: MIT */
/* Counts the dead and waiting messages of each topic that --topic selects, for
 * `dead requeue` and `dead discard`.  Also counts the waiting messages of the
 * topics that the broker refuses, for `status` and `check`. */
#ifndef POSTBAG_CLI_TOPIC_COUNTS_H
#define POSTBAG_CLI_TOPIC_COUNTS_H

#include "common/cli.h"

enum { TOPIC_COUNTS_MAX = 100, TOPIC_REASON_BYTES = 100 };

struct topic_counts {
    const char *parent; /* NULL selects all topics */
    struct topic_count {
        char *name;
        int64_t dead, waiting;
        int is_refused;
        char reason[TOPIC_REASON_BYTES]; /* of its oldest refused message */
    } topics[TOPIC_COUNTS_MAX]; /* topics with a dead or refused message */
    int count;
    /* Set if `topics` was too small for all topics with a dead or refused
     * message. */
    int has_more;
    int64_t waiting; /* waiting messages of all selected topics */
    int64_t blocker; /* the oldest refused message that has a key, or 0 */
};

/* Whether `topic` equals the topic `parent` or is below it.  `parent` may end
 * with a slash. */
int topic_is_within(const char *topic, const char *parent);

/* Count the messages of the destination args->dest whose topic is args->topic or
 * below it.  Returns POSTBAG_OK or a library error.  Call topic_counts_free even
 * after a failure. */
int topic_counts_read(
    struct topic_counts *out, struct postbag_admin *a, const struct args *args);
void topic_counts_free(struct topic_counts *t);

enum { REFUSED_NAMED = 3 };

/* The held and pending messages of the topics that the broker refuses. */
struct refused_topics {
    int64_t waiting;
    int64_t blocker; /* as in struct topic_counts */
    int count;       /* the number of topics */
    int is_partial; /* not everything was counted, so each number is a minimum */
    /* The topics with the most messages, largest first.  Long texts are cut. */
    struct refused_topic {
        char name[256], reason[TOPIC_REASON_BYTES];
        int64_t waiting;
    } largest[REFUSED_NAMED];
};

/* Fill `out`, which must be zeroed, for the destination `dest`.  `s` is that
 * destination's status.  If the backlog is large, only a part of it is read.
 * Returns POSTBAG_OK or a library error. */
int refused_topics_read(struct refused_topics *out, struct postbag_admin *a,
    const char *dest, const struct postbag_status *s);

#endif
