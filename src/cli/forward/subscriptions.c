/* SPDX-License-Identifier: MIT */
/*
 * See subscriptions.h.  The record is a text in outbox_meta: a line with
 * may_lack_no_local, then the filters, newest first.  Release 0.2.0 has its own
 * record of one filter.  It is kept up to date, for a rollback.
 */
#include "forward/subscriptions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "config/filters.h"

enum { OLD_FILTERS_MAX = 64, FIRST_REFUSAL = 0x80 };

struct record {
    char *key, *text;
    char *legacy_key, *legacy_filter; /* NULL at the remote broker */
};

static const char *broker_of(const struct subscriptions *s)
{
    return s->route != NULL ? "local" : "remote";
}

static int no_memory(struct store *s)
{
    return forward_fail(&s->fault, POSTBAG_ENOMEM, "out of memory");
}

static int load_value(struct store *s, const char *key, char **out)
{
    sqlite3_stmt *row;
    int found = store_query(
        s, &row, "SELECT value FROM outbox_meta WHERE key = ?1", "t", key);

    if (found != 1)
        return found;
    *out = sqlite3_mprintf("%s", sqlite3_column_text(row, 0));
    (void)sqlite3_reset(row);
    return *out != NULL ? POSTBAG_OK : no_memory(s);
}

static int load(
    const struct subscriptions *s, const char *session, struct record *r)
{
    struct store *store = &s->ctx->store;

    r->key = sqlite3_mprintf("forward-filters/%s/%s", broker_of(s), session);
    if (s->route != NULL)
        r->legacy_key = sqlite3_mprintf("forward/%s", session);
    if (r->key == NULL || (s->route != NULL && r->legacy_key == NULL))
        return no_memory(store);
    int err = load_value(store, r->key, &r->text);
    return err == POSTBAG_OK && s->route != NULL
               ? load_value(store, r->legacy_key, &r->legacy_filter)
               : err;
}

static size_t count_lines(const char *text)
{
    size_t count = 0;

    for (; *text != '\0'; text++)
        count += *text == '\n';
    return count;
}

static const char *recorded_filters(const struct record *r)
{
    const char *end = r->text != NULL ? strchr(r->text, '\n') : NULL;

    return end != NULL ? end + 1 : "";
}

static int is_listed(const struct subscriptions *s, const char *filter)
{
    for (size_t i = 0; i < s->count; i++)
        if (strcmp(s->requests[i].filter, filter) == 0)
            return 1;
    return 0;
}

/* The new filters come first, so that there is no gap. */
static int make_requests(struct subscriptions *s, const char *wanted,
    const struct record *r, unsigned is_present)
{
    subscriptions_free(s);
    s->filters = is_present ? sqlite3_mprintf("%s%s\n%s", wanted,
                                  r->legacy_filter, recorded_filters(r))
                            : sqlite3_mprintf("%s", wanted);
    if (s->filters != NULL)
        s->requests = calloc(count_lines(s->filters) + 1, sizeof(*s->requests));
    s->earlier = sqlite3_mprintf("%s", recorded_filters(r));
    if (s->requests == NULL || s->earlier == NULL)
        return no_memory(&s->ctx->store);
    for (char *at = s->earlier; (at = strchr(at, '\n')) != NULL; *at++ = '\0')
        s->earlier_count++;
    s->wanted = count_lines(wanted);
    for (char *at = s->filters, *end; (end = strchr(at, '\n')) != NULL;
         at = end + 1) {
        *end = '\0';
        if (*at == '\0' || is_listed(s, at))
            continue;
        s->requests[s->count] = (struct postbag_subscription){.filter = at,
            .unsubscribe = s->count >= s->wanted,
            .is_bridge = POSTBAG_TWO_WAY};
        s->count++;
    }
    return POSTBAG_OK;
}

/* 0.2.0 wrote it if it is not the first of our own record. */
static int has_legacy_subscription(const struct record *r)
{
    const char *first = recorded_filters(r);

    if (r->text != NULL && r->text[0] == '1')
        return 1;
    return r->legacy_filter != NULL &&
           (strlen(r->legacy_filter) != strcspn(first, "\n") ||
               strncmp(first, r->legacy_filter, strlen(r->legacy_filter)) != 0);
}

static int save_value(struct store *s, const char *key, const char *text)
{
    if (text == NULL)
        return store_query(
            s, NULL, "DELETE FROM outbox_meta WHERE key = ?1", "t", key);
    return store_query(
        s, NULL, "REPLACE INTO outbox_meta VALUES (?1, ?2)", "tt", key, text);
}

/* Writes only if something has changed. */
static int save(const struct subscriptions *s, const struct record *r)
{
    struct store *store = &s->ctx->store;
    sqlite3_str *lines = sqlite3_str_new(NULL);
    int is_used = s->wanted > 0 || s->route != NULL;

    sqlite3_str_appendf(lines, "%d\n", s->may_lack_no_local);
    for (size_t i = 0; i < s->count && i < s->wanted + OLD_FILTERS_MAX; i++)
        sqlite3_str_appendf(lines, "%s\n", s->requests[i].filter);
    char *text = sqlite3_str_finish(lines);
    int err = text != NULL ? POSTBAG_OK : no_memory(store);

    if (text != NULL &&
        (r->text == NULL ? is_used : !is_used || strcmp(r->text, text) != 0)) {
        err = store_begin(store);
        if (err == POSTBAG_OK)
            err = save_value(store, r->key, is_used ? text : NULL);
        if (err == POSTBAG_OK && r->legacy_key != NULL)
            err = save_value(store, r->legacy_key,
                s->count > 0 ? s->requests[0].filter : NULL);
        err = store_end(store, err);
    }
    sqlite3_free(text);
    return err;
}

/* Call it before save.  A filter has moved if it is new to this session, and
 * more other sessions have recorded it than other sections want it now.  What
 * the broker queued for the old session does not reach this one. */
static const char *find_moved_filter(
    const struct subscriptions *s, const struct record *r)
{
    for (size_t i = 0; s->route != NULL && i < s->wanted; i++) {
        const char *filter = s->requests[i].filter;

        if (store_query(&s->ctx->store, NULL,
                "SELECT 1 FROM (SELECT key FROM outbox_meta"
                " WHERE key GLOB 'forward-filters/local/*'"
                " AND instr(value, char(10) || ?1 || char(10)))"
                " GROUP BY '' HAVING count(*) >= ?3 AND NOT max(key = ?2)",
                "tti", filter, r->key,
                (int64_t)routes_count_subscribers(&s->ctx->routes, filter)) ==
            1)
            return filter;
    }
    return NULL;
}

static void report_moved_filter(
    const struct subscriptions *s, const struct record *r)
{
    const char *filter = find_moved_filter(s, r);

    if (filter == NULL)
        return;
    host_count(&s->ctx->host, POSTBAG_PROBLEM_forward_sessions_lost, 1);
    host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->who,
        "%.200s was taken by another session before: messages since that one "
        "ended may be lost",
        filter);
}

int subscriptions_prepare(
    struct subscriptions *s, const char *session, unsigned is_present)
{
    struct forward_context *ctx = s->ctx;
    struct record r = {0};
    char *wanted = routes_filters(
        &ctx->routes, s->route, s->route != NULL ? LOCAL : REMOTE);

    if (wanted == NULL)
        return no_memory(&ctx->store);
    int err = load(s, session, &r);
    int is_lost = !is_present && (r.text != NULL || r.legacy_filter != NULL);

    if (err == POSTBAG_OK)
        err = make_requests(s, wanted, &r, is_present);
    s->may_lack_no_local = (is_present && has_legacy_subscription(&r)) ||
                           strstr(wanted, "$share/") != NULL;
    if (err == POSTBAG_OK)
        report_moved_filter(s, &r);
    /* Without the record, a stale filter costs traffic but leaks nothing. */
    if (err == POSTBAG_OK && save(s, &r) != POSTBAG_OK)
        host_log(&ctx->host, POSTBAG_LOG_WARNING, s->who,
            "cannot record the subscriptions: %s", ctx->store.fault.text);
    if (err == POSTBAG_OK && is_lost && s->wanted > 0) {
        host_count(&ctx->host, POSTBAG_PROBLEM_forward_sessions_lost, 1);
        host_log(&ctx->host, POSTBAG_LOG_WARNING, s->who,
            "the %s broker reports no session: messages may be lost",
            broker_of(s));
    }
    sqlite3_free(wanted);
    sqlite3_free(r.key);
    sqlite3_free(r.text);
    sqlite3_free(r.legacy_key);
    sqlite3_free(r.legacy_filter);
    return err == POSTBAG_OK ? is_lost : err;
}

int subscriptions_overlap_at(const struct subscriptions *s, const char *topic)
{
    const char *filter = s->earlier;
    int earlier = 0;

    for (size_t i = 0; i < s->earlier_count; i++, filter += strlen(filter) + 1)
        earlier += filter_covers(filter_topics(filter), topic);
    return earlier > 1 || routes_count_filters(&s->ctx->routes, s->route,
                              s->route != NULL ? LOCAL : REMOTE, topic) > 1;
}

void subscriptions_check_expiry(struct subscriptions *s,
    struct postbag_transport *t, const struct postbag_link *l, uint32_t asked_s)
{
    uint32_t granted_s =
        l->mqtt_version >= 5 ? t->ops->session_expiry(t) : asked_s;

    if (granted_s < asked_s && throttle_allows(&s->short_sessions, ""))
        host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->who,
            "the %s broker keeps the session for only %lu s: messages are lost "
            "in a longer outage",
            broker_of(s), (unsigned long)granted_s);
}

int subscriptions_send(struct subscriptions *s, struct postbag_transport *t)
{
    for (size_t i = 0; i < s->count; i++)
        s->requests[i].reason = POSTBAG_UNANSWERED;
    return t->ops->update_subscriptions(t, s->requests, s->count);
}

int subscriptions_are_answered(
    const struct postbag_subscription *requests, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (requests[i].reason == POSTBAG_UNANSWERED)
            return 0;
    return 1;
}

static void announce(const struct subscriptions *s)
{
    char list[400] = "";

    for (size_t i = 0; i < s->wanted; i++)
        (void)snprintf(list + strlen(list), sizeof(list) - strlen(list), "%s%s",
            i > 0 ? ", " : "", s->requests[i].filter);
    if (s->wanted > 0)
        host_log(&s->ctx->host, POSTBAG_LOG_NOTICE, s->who,
            "subscribed to %s at the %s broker", list, broker_of(s));
}

int subscriptions_judge(struct subscriptions *s)
{
    const struct postbag_subscription *refused = NULL;
    const struct postbag_subscription *downgraded = NULL;

    for (size_t i = s->wanted; i-- > 0;) {
        if (s->requests[i].reason >= FIRST_REFUSAL)
            refused = &s->requests[i];
        else if (s->requests[i].reason == 0)
            downgraded = &s->requests[i];
    }
    if (downgraded != NULL &&
        throttle_allows(&s->downgrades, downgraded->filter))
        host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->who,
            "the %s broker grants only QoS 0 for %.200s, so messages can be "
            "lost",
            broker_of(s), downgraded->filter);
    if (refused != NULL && throttle_allows(&s->refusals, refused->filter))
        host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->who,
            "the %s broker refused the filter %.200s: %s", broker_of(s),
            refused->filter, postbag_reason_text(refused->reason, 0));
    if (refused == NULL && !s->is_announced)
        announce(s);
    s->is_announced = refused == NULL;
    return refused != NULL;
}

void subscriptions_free(struct subscriptions *s)
{
    free(s->requests);
    sqlite3_free(s->filters);
    sqlite3_free(s->earlier);
    s->requests = NULL;
    s->filters = s->earlier = NULL;
    s->wanted = s->count = s->earlier_count = 0;
}
