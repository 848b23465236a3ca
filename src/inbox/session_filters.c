/* SPDX-License-Identifier: MIT */
#include "inbox/session_filters.h"

#include <string.h>

#include "base/backoff.h"
#include "base/mem.h"

static struct session_filter *find(
    const struct session_filters *s, const char *text)
{
    for (size_t i = 0; i < s->count; i++)
        if (strcmp(s->list[i].text, text) == 0)
            return &s->list[i];
    return NULL;
}

int postbag__filters_add(
    struct session_filters *s, const char *text, int is_stale)
{
    struct session_filter *known = find(s, text);
    size_t count = s->count + 1;
    void *grown;
    char *copy;

    if (known != NULL) {
        known->is_held |= is_stale != 0;
        return POSTBAG_OK;
    }
    grown = postbag__resize(s->list, count * sizeof(*s->list));
    if (grown == NULL)
        return POSTBAG_ENOMEM;
    s->list = grown;
    grown = postbag__resize(s->requests, count * sizeof(*s->requests));
    if (grown == NULL)
        return POSTBAG_ENOMEM;
    s->requests = grown;
    grown = postbag__resize(s->ids, count * sizeof(*s->ids));
    if (grown == NULL)
        return POSTBAG_ENOMEM;
    s->ids = grown;
    copy = postbag__copy(text);
    if (copy == NULL)
        return POSTBAG_ENOMEM;
    s->list[s->count++] = (struct session_filter){
        .text = copy, .is_stale = is_stale, .reason = FILTER_GRANTED};
    return POSTBAG_OK;
}

void postbag__filters_forget(
    struct session_filters *s, struct session_filter *f)
{
    postbag__free(f->text);
    *f = s->list[--s->count];
}

static void add_request(struct session_filters *s, struct session_filter *f)
{
    f->is_requested = filter_is_needed(f);
    s->ids[s->pending] = f->id;
    s->requests[s->pending++] = (struct postbag_subscription){
        .filter = f->text,
        .unsubscribe = !filter_is_needed(f),
        .reason = POSTBAG_UNANSWERED,
        .qos0 = f->qos0,
        .is_bridge = s->is_bridge,
    };
}

static void send_requests(struct session_filters *s, int64_t now_us)
{
    int has_ids = 0;

    for (size_t i = 0; i < s->pending; i++)
        has_ids |= s->ids[i] != 0;
    postbag__link_update_with_ids(
        s->link, now_us, s->requests, has_ids ? s->ids : NULL, s->pending);
}

void postbag__filters_request_all(struct session_filters *s, int64_t now_us)
{
    for (size_t i = 0; i < s->count; i++)
        if (s->list[i].strikes < FILTER_STRIKES && !s->list[i].is_covered)
            add_request(s, &s->list[i]);
    send_requests(s, now_us);
}

void postbag__filters_request_changes(struct session_filters *s, int64_t now_us)
{
    for (struct session_filter *f = s->list; f < s->list + s->count; f++)
        if (filter_is_needed(f) && !f->is_requested && !filter_is_refused(f))
            add_request(s, f);
    int is_subscribing = s->pending > 0;
    for (size_t i = 0; i < s->count && !is_subscribing; i++)
        if (s->list[i].is_covered && s->list[i].is_held)
            add_request(s, &s->list[i]);
    send_requests(s, now_us);
}

void postbag__filters_request_refused(struct session_filters *s, int64_t now_us)
{
    s->retry_us = 0;
    for (size_t i = 0; i < s->count && s->pending == 0; i++) {
        s->next_retry = (s->next_retry + 1) % s->count;
        if (filter_is_refused(&s->list[s->next_retry]))
            add_request(s, &s->list[s->next_retry]);
    }
    send_requests(s, now_us);
}

void postbag__filters_take_answers(
    struct session_filters *s, filter_answer_fn *take, void *arg)
{
    int has_struck = s->is_refusing;

    for (size_t i = 0; i < s->pending; i++) {
        int reason = s->requests[i].reason;
        struct session_filter *f = find(s, s->requests[i].filter);
        int is_answer = reason != POSTBAG_UNANSWERED;

        if (!is_answer && !has_struck && f->strikes < FILTER_STRIKES)
            is_answer = ++f->strikes == FILTER_STRIKES;
        if (is_answer)
            take(arg, f, reason);
        has_struck |= reason == POSTBAG_UNANSWERED;
    }
    s->pending = 0;
}

unsigned postbag__filters_plan_retry(struct session_filters *s, int64_t now_us,
    uint32_t base_ms, uint32_t cap_ms)
{
    const struct postbag_port *port = s->link->port;
    /* Random bits for the backoff's jitter.  They keep this mid-range value if
     * port->random fails. */
    uint32_t bits = 0x80000000U;
    unsigned refused = 0;

    for (size_t i = 0; i < s->count; i++)
        refused += filter_is_refused(&s->list[i]) != 0;
    s->retry_us = 0;
    if (refused == 0)
        return 0;
    (void)port->random(port->ctx, &bits, sizeof(bits));
    if (s->retries < 1000)
        s->retries++;
    s->retry_us = now_us + INT64_C(1000) * postbag__backoff_ms(s->retries,
                                               base_ms, cap_ms, bits);
    return refused;
}

void postbag__filters_forget_stale(struct session_filters *s)
{
    while (s->count > 0 && s->list[s->count - 1].is_stale)
        postbag__filters_forget(s, &s->list[s->count - 1]);
}

void postbag__filters_clear(struct session_filters *s)
{
    while (s->count > 0)
        postbag__filters_forget(s, &s->list[s->count - 1]);
    postbag__free(s->list);
    postbag__free(s->requests);
    postbag__free(s->ids);
    *s = (struct session_filters){.link = s->link, .is_bridge = s->is_bridge};
}
