/* SPDX-License-Identifier: MIT */
/* How cloud services send commands and expect replies: two constant tables. */
#ifndef POSTBAG_SRC_SERVICE_H
#define POSTBAG_SRC_SERVICE_H

#include "postbag/transport.h"

/* The parts that must be equal in two deliveries with the same id.  Otherwise
 * they conflict. */
enum request_match { MATCH_ALL, MATCH_PAYLOAD, MATCH_ID };

/* The messages that a service sends on some of its topics. */
struct request_rule {
    const char *profile;
    const char *filter;
    const char *identity;    /* as option identity; NULL: no id of its own */
    const char *reply_topic; /* a template (inbox/template.h); NULL: none */
    const char *expiry;   /* the topic's query parameter with an expiry time */
    uint16_t ttl_s;       /* longest wait for the result; 0: no limit */
    uint8_t match;        /* enum request_match */
    uint8_t is_sent_once; /* with QoS 0, so it needs no id */
    /* The message names the only command that may run.  Without an id, none
       may. */
    uint8_t names_next;
    uint8_t is_only_filter; /* it ends in #; narrower ones are refused */
    uint8_t is_receipt;     /* no command: the service accepted a reply */
    uint8_t is_rejection;   /* no command: the service rejected a reply */
    uint8_t rejects_poll;   /* the rejection is for a poll, not a reply */
    /* The service announces only changes.  To get and start a waiting command,
       publish to the topic with this last level instead (inbox/polling.h). */
    const char *poll;
    /* Set for the answer to a poll, which is handled as if `alias` replaced the
       last two levels of its topic. */
    const char *alias;
};

/* The replies that a service expects on a topic. */
struct reply_rule {
    const char *filter;
    uint16_t ttl_s;       /* a later reply might answer another request */
    uint8_t status_level; /* the level, from 1, that holds an HTTP status */
    uint8_t job_level;    /* the level with a job's id (inbox/job_store.h) */
    /* Payloads for an empty reply, by the command's outcome; NULL: empty. */
    const char *done, *rejected, *failed;
};

/* Never NULL: an ordinary topic has a rule that is all zero.  p may be NULL. */
const struct request_rule *postbag__request_rule(
    const struct postbag_profile *p, const char *topic);
/* The rule whose filter must be subscribed to instead of this one, or NULL. */
const struct request_rule *postbag__subscription_rule(
    const struct postbag_profile *p, const char *filter);
/* NULL for an ordinary topic.  The topic names the service, so that writers in
 * any process find the rule. */
const struct reply_rule *postbag__reply_rule(const char *topic);

#endif
