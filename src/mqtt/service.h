/* SPDX-License-Identifier: MIT */
/* Rules that describe how each cloud service sends commands, and what replies it
 * expects.  The rules are kept in two constant tables. */
#ifndef POSTBAG_SRC_SERVICE_H
#define POSTBAG_SRC_SERVICE_H

#include "postbag/transport.h"

/* Which parts of two commands with the same id are compared.  If those parts are
 * equal, the later command is a redelivery.  Otherwise it is a conflict. */
enum request_match { MATCH_ALL, MATCH_PAYLOAD, MATCH_ID };

/* Describes the messages that a cloud service sends on the topics of `filter`. */
struct request_rule {
    const char *profile;
    const char *filter;
    /* Where the command's id is, in the syntax of option `identity`; NULL if the
     * service gives no id. */
    const char *identity;
    /* Template for the reply's topic (inbox/template.h), or NULL. */
    const char *reply_topic;
    /* The topic may end in a URL query.  This names the query parameter that gives
     * the command's expiry time. */
    const char *expiry;
    /* How long the service waits for the result; 0 for no limit. */
    uint16_t ttl_s;
    uint8_t match; /* enum request_match */
    /* The service sends the command only once, with QoS 0, so it needs no id. */
    uint8_t is_sent_once;
    /* Set if each message on this topic names the only command that may run now.  A
     * message without an id means that no command may run. */
    uint8_t names_next;
    /* `filter` ends in #, and the service refuses a subscription to a narrower
     * filter. */
    uint8_t is_only_filter;
    /* The message reports that the service accepted our reply. */
    uint8_t is_receipt;
    /* The message reports that the service rejected our reply or poll. */
    uint8_t is_rejection;
    /* Set together with is_rejection if the service rejected a poll. */
    uint8_t rejects_poll;
    /* The last level of the topic for a poll.  The other levels are those of the
     * command's topic.  A poll fetches and starts a command that is already waiting
     * (inbox/polling.h).  Polls are needed if a service announces only changes. */
    const char *poll;
    /* Set for the topic on which the service answers a poll.  The answer is handled
     * as a command, after the last two levels of its topic are replaced by `alias`.
     * For example, .../start-next/accepted becomes .../notify-next. */
    const char *alias;
};

/* The replies that a service expects on a topic. */
struct reply_rule {
    const char *filter;
    /* The reply expires after this time.  If it were sent later, the service might
     * mistake it for the answer to another request. */
    uint16_t ttl_s;
    /* The reply's topic may contain an HTTP status code.  This is the topic level
     * of that code, counted from 1, or 0 if there is none. */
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
/* Some services refuse a subscription that is too narrow (is_only_filter).  If that
 * applies to `filter`, returns a rule: subscribe to the rule's filter instead.
 * Otherwise returns NULL. */
const struct request_rule *postbag__subscription_rule(
    const struct postbag_profile *p, const char *filter);
/* Returns the rule for replies on this topic, or NULL for an ordinary topic.  The
 * lookup uses only the topic, so it also works for a writer in another process
 * that does not know the profile. */
const struct reply_rule *postbag__reply_rule(const char *topic);

#endif
