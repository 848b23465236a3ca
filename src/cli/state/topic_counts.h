/* SPDX-License-Identifier: MIT */
/* The dead and waiting messages of the topics that --topic selects for a repair. */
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
    int has_more;    /* more such topics exist than could be stored */
    int64_t waiting; /* waiting messages of all selected topics */
};

/* Is `topic` the parent or below it?  The parent may end with a slash. */
int topic_is_within(const char *topic, const char *parent);

/* Count the messages of args->dest within args->topic.  Returns the library's
 * error.  Call topic_counts_free even after a failure. */
int topic_counts_read(
    struct topic_counts *out, struct postbag_admin *a, const struct args *args);
void topic_counts_free(struct topic_counts *t);

#endif
