/* SPDX-License-Identifier: MIT */
/* Broker profiles: their limits and topic rules, and the check of a message
 * against them. */
#ifndef POSTBAG_SRC_PROFILE_H
#define POSTBAG_SRC_PROFILE_H

#include <stddef.h>

#include "postbag/transport.h"

/* The properties of a message that a profile checks. */
struct profile_subject {
    const char *topic;
    size_t packet_bytes; /* of the whole PUBLISH */
    unsigned retain;
};

/* What a service demands of the messages on some of its topics. */
struct topic_rule {
    /* The profile in which the rule applies, or NULL for all profiles.  Use NULL
     * only if no other service uses the topics of `filter`.  Otherwise the rule
     * would also be applied to that other service's messages. */
    const char *profile;
    const char *filter;
    /* The service expects its own payload format, so the payload must not be
     * wrapped in an envelope or a batch. */
    unsigned is_fixed_format;
    unsigned no_retain;
    /* If id_parameter is set, the message id is added to the topic as a URL query
     * parameter of that name.  The query starts after the first `query_level`
     * slashes of the topic. */
    const char *id_parameter;
    unsigned query_level;
};

/* Returns the rule for this topic, never NULL.  An ordinary topic gets a rule
 * that demands nothing. */
const struct topic_rule *postbag__profile_rule(
    const struct postbag_profile *p, const char *topic);

/* Returns 1 if messages can be sent in batches.  They cannot if the service parses
 * every payload, or if it takes a message id from the topic. */
int postbag__profile_takes_batches(const struct postbag_profile *p);

/* Checks a message against the profile.  Returns OK, or EINVAL with a text in
 * *why that names the profile and the broken rule. */
POSTBAG_CHECK int postbag__profile_check(const struct postbag_profile *p,
    const struct profile_subject *m, struct postbag_fault *why);

#endif
