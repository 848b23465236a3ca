/* SPDX-License-Identifier: MIT */
/* How cloud services send commands and expect replies: two constant tables. */
#ifndef POSTBAG_SRC_SERVICE_H
#define POSTBAG_SRC_SERVICE_H

#include "postbag/transport.h"

/* Which parts of two commands with the same id must be equal for the second to
 * be a redelivery.  If those parts differ, the commands conflict. */
enum request_match { MATCH_ALL, MATCH_PAYLOAD, MATCH_ID };

/* The messages that a service sends on some of its topics. */
struct request_rule {
    const char *profile;
    const char *filter;
    /* Where the command's id is, in the syntax of option `identity`; NULL if the
     * service gives no id. */
    const char *identity;
    /* Template for the reply's topic (inbox/template.h), or NULL. */
    const char *reply_topic;
    const char *expiry; /* the topic's query parameter with an expiry time */
    /* How long the service waits for the result; 0 for no limit. */
    uint16_t ttl_s;
    uint8_t match; /* enum request_match */
    /* The service sends the command only once, with QoS 0, so it needs no id. */
    uint8_t is_sent_once;
    /* Each message names the only command that may run now.  A message without
     * an id means that no command may run. */
    uint8_t names_next;
    /* `filter` ends in #, and the service refuses a subscription to a narrower
     * filter. */
    uint8_t is_only_filter;
    uint8_t is_receipt;   /* not a command: it says that a reply was accepted */
    uint8_t is_rejection; /* not a command: it says that a reply was rejected */
    /* What was rejected is a request for a waiting command, and not a reply. */
    uint8_t rejects_poll;
    /* Set if the service announces only changes, so that waiting commands must
     * be polled.  To get and start one, publish to the command's topic with its
     * last level replaced by this text (inbox/polling.h). */
    const char *poll;
    /* Set if the message answers a poll for a waiting command.  It is then
     * handled as if the last two levels of its topic were replaced by `alias`. */
    const char *alias;
};

/* The replies that a service expects on a topic. */
struct reply_rule {
    const char *filter;
    /* The reply expires after this time, since the service might take a later
     * reply for the answer to another request. */
    uint16_t ttl_s;
    /* The topic level, from 1, that holds an HTTP status. */
    uint8_t status_level;
    /* The topic level that holds a job's id (inbox/job_store.h). */
    uint8_t job_level;
    /* The payload to send if the handler's reply is empty, for each outcome of
     * the command.  With NULL, the reply stays empty. */
    const char *done, *rejected, *failed;
};

/* Returns the rule for commands on this topic, never NULL.  An ordinary topic
 * gets a rule that is all zero.  `p` may be NULL. */
const struct request_rule *postbag__request_rule(
    const struct postbag_profile *p, const char *topic);
/* If the service refuses a subscription to `filter` as too narrow, returns the
 * rule that has the filter to use instead.  Otherwise returns NULL. */
const struct request_rule *postbag__subscription_rule(
    const struct postbag_profile *p, const char *filter);
/* Returns the rule for replies on this topic, or NULL for an ordinary topic.  It
 * goes by the topic alone, so that a writer in another process needs no profile. */
const struct reply_rule *postbag__reply_rule(const char *topic);

#endif
