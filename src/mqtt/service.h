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
    /* The service cannot carry an id outside the payload.  So the payload's member
     * `id` counts, unless the option `identity` is set. */
    uint8_t has_payload_id;
    /* Set if the service uses this topic to say which command is next.  Only the
     * command in the latest message may run.  If that message has no id, no command
     * may run. */
    uint8_t names_next;
    /* Set if the service accepts a subscription to `filter`, but refuses one to a
     * narrower filter.  `filter` must then end in #. */
    uint8_t is_only_filter;
    /* The message reports that the service accepted our reply. */
    uint8_t is_receipt;
    /* The message reports that the service rejected our reply or poll. */
    uint8_t is_rejection;
    /* Set together with is_rejection if the service rejected a poll. */
    uint8_t rejects_poll;
    /* Some services send a message only when their list of commands changes.  To
     * get a command that is already on the list, we must ask for it.  That request
     * is a *poll* (inbox/polling.h).  It also makes the service mark the command as
     * started.
     *
     * This field is the last level of the poll's topic.  For example, "start-next"
     * means that commands on .../notify-next are polled on .../start-next. */
    const char *poll;
    /* Renames the topic of the service's answer to a poll, so that the answer is
     * handled as a command.  This text replaces the topic's last two levels.  For
     * example, "notify-next" turns .../start-next/accepted into .../notify-next.
     * It is NULL in the rules for all other topics. */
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

/* Returns the rule for commands on this topic, never NULL.  For an ordinary topic,
 * every field of the returned struct is 0 or NULL.  `p` may be NULL. */
const struct request_rule *postbag__request_rule(
    const struct postbag_profile *p, const char *topic);
/* Checks whether the service would refuse a subscription to `filter` as too narrow.
 * If so, returns the rule whose wider filter the caller must subscribe to instead.
 * Otherwise returns NULL. */
const struct request_rule *postbag__subscription_rule(
    const struct postbag_profile *p, const char *filter);
/* Returns the rule for replies on this topic, or NULL for an ordinary topic.  The
 * lookup uses only the topic, so it also works for a writer in another process
 * that does not know the profile. */
const struct reply_rule *postbag__reply_rule(const char *topic);

#endif
