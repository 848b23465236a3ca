/* SPDX-License-Identifier: MIT */
/* See polling.h. */
#include "inbox/polling.h"

#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/topicfilter.h"
#include "db/query.h"
#include "inbox/template.h"

enum { PUT_AGAIN_US = 1000 * 1000, ANSWER_MS = 30000, ANSWER_CAP_MS = 3600000 };

/* Returns the index of the first consumer with exactly this filter, or c->count if
 * there is none. */
static size_t find_filter(const struct consumers *c, const char *filter)
{
    size_t i = 0;

    while (i < c->count && strcmp(c->list[i].filter, filter) != 0)
        i++;
    return i;
}

/* Writes to `out` the topic on which to request the next job for a consumer with
 * this filter.  Returns 1 on success.  Returns 0 if jobs cannot be requested for
 * this filter, or if the option reply_topics forbids the topic. */
static int find_topic(
    const struct polling *p, const char *filter, char out[TEMPLATE_RESULT_SIZE])
{
    const char *poll =
        postbag__request_rule(p->consumers->profile, filter)->poll;

    return poll != NULL && p->topics != NULL && strpbrk(filter, "+#") == NULL &&
           postbag__topic_sibling(out, filter, 1, poll) &&
           postbag__filters_match(p->topics, out);
}

/* ---- the transport's thread ---- */

/* The service has announced a job on the topic `announcement`.  Returns 1 if we can
 * request that job, and use the service's answer as the command in place of the
 * announcement. */
static int answer_replaces(const struct polling *p, const char *announcement)
{
    const struct consumers *c = p->consumers;
    char topic[TEMPLATE_RESULT_SIZE];
    char answer[sizeof(topic) + sizeof("/accepted")];

    if (find_filter(c, announcement) == c->count ||
        !find_topic(p, announcement, topic))
        return 0;
    /* The answer must reach the consumers that subscribe to the announcement's
     * topic, .../notify-next.  But the answer arrives on .../start-next/accepted,
     * so the engine has to change its topic to .../notify-next.
     *
     * The engine makes that change only if no consumer's filter matches the
     * answer's original topic.  So return 1 only in that case. */
    (void)snprintf(answer, sizeof(answer), "%s/accepted", topic);
    return !postbag__consumers_match(c, answer);
}

int postbag__polling_take(struct polling *p, const char *topic)
{
    const struct request_rule *rule =
        postbag__request_rule(p->consumers->profile, topic);

    /* If the message is the service's answer to a job request, update
     * p->unanswered.  Requests are repeated only while that count is above 0.
     * - If the topic's rule has an alias, the service has accepted a request.
     * - If the service has rejected a request, we must repeat it, so the count must
     *   be at least 1.  A late acceptance of an earlier request may already have
     *   lowered the count to 0. */
    if (rule->alias != NULL)
        p->unanswered--;
    else if (rule->rejects_poll && p->unanswered <= 0)
        p->unanswered = 1;
    if (rule->poll == NULL || !postbag__consumers_match(p->consumers, topic))
        return 0;
    if (!answer_replaces(p, topic)) {
        if (!p->has_warned)
            postbag__log(p->link->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
                "jobs stay queued at the service and can be cancelled while"
                " they run: starting them needs single_connection, %s in"
                " reply_topics, and filters without wildcards",
                rule->poll);
        p->has_warned = 1;
        return 0;
    }
    p->is_wanted = 1;
    return 1;
}

/* ---- the engine's thread ---- */

/* Queues the request for the next job, an urgent message `{}`.  It replaces an
 * unsent request to the same topic. */
static int put_request(struct lease *lease, const char *topic)
{
    int err = postbag__lease_begin(lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(lease->db,
        "INSERT INTO outbox(topic, payload, dest, priority, coalesce)"
        " VALUES (?1, '{}', ?2, 3, printf('%.255s', ?1))",
        SQL_TEXT(topic), SQL_TEXT(lease->dest));
    return postbag__lease_end(lease, err);
}

/* Queues a request for the next job of each filter.  If that fails, as with a
 * full outbox or disk, it is tried again later. */
static void put_requests(struct polling *p, int64_t now_us)
{
    const struct consumers *c = p->consumers;
    int count = 0;

    p->put_us = 0;
    for (size_t i = 0; i < c->count; i++) {
        char topic[TEMPLATE_RESULT_SIZE];

        if (!find_topic(p, c->list[i].filter, topic) ||
            find_filter(c, c->list[i].filter) != i)
            continue;
        if (put_request(p->lease, topic) == POSTBAG_OK)
            count++;
        else
            p->put_us = now_us + PUT_AGAIN_US;
    }
    if (count == 0)
        return;
    p->has_put = 1;
    p->unanswered = count;
    p->check_us =
        now_us + INT64_C(1000) * postbag__backoff_ms(p->repeats + 1, ANSWER_MS,
                                     ANSWER_CAP_MS, UINT32_MAX);
}

/* Returns 1 if the next job may be requested.  The broker must first have
 * acknowledged our subscriptions.  Otherwise we could miss a job that the service
 * announces right after it has answered our request. */
static int is_ready(const struct polling *p)
{
    return p->link->state == LINK_UP && p->link->is_subscribed;
}

void postbag__polling_step(
    struct polling *p, enum link_change change, int64_t now_us)
{
    if (atomic_exchange(&p->is_wanted, 0) || change == LINK_CAME_UP) {
        p->put_us = 1;
        p->check_us = 0;
        p->repeats = 0;
    }
    if (!is_ready(p))
        return;
    if (p->check_us != 0 && now_us >= p->check_us) {
        p->check_us = 0;
        if (p->unanswered > 0) {
            p->repeats++;
            p->put_us = now_us;
            postbag__log(p->link->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
                "the service has not accepted our request for the next job, so"
                " jobs wait; asking again");
        }
    }
    if (p->put_us != 0 && now_us >= p->put_us)
        put_requests(p, now_us);
}

int64_t postbag__polling_deadline(const struct polling *p)
{
    int64_t at_us = p->put_us != 0 ? p->put_us : p->check_us;

    return at_us != 0 && is_ready(p) ? at_us : INT64_MAX;
}
