/* SPDX-License-Identifier: MIT */
/* Counts the dead and waiting messages of each topic that --topic selects, for
 * `dead requeue` and `dead discard`. */
#ifndef POSTBAG_CLI_TOPIC_COUNTS_H
#define POSTBAG_CLI_TOPIC_COUNTS_H

#include "common/cli.h"

enum { TOPIC_COUNTS_MAX = 100 };

struct topic_counts {
    const char *parent;
    struct topic_count {
        char *name;
        int64_t dead, waiting;
        int is_refused;
    } topics[TOPIC_COUNTS_MAX]; /* topics with a dead or refused message */
    int count;
    /* Set if `topics` was too small for all topics with a dead or refused
     * message. */
    int has_more;
    int64_t waiting; /* waiting messages of all selected topics */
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

#endif
