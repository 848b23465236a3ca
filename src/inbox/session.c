/* SPDX-License-Identifier: MIT */
/* See session.h. */
#include "inbox/session.h"

#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/mem.h"
#include "base/topicfilter.h"
#include "base/utf8.h"
#include "db/query.h"
#include "inbox/consumer_store.h"
#include "inbox/overlap.h"
#include "schema/meta_keys.h"

enum { SAVE_AGAIN_US = 1000 * 1000, REDELIVERY_US = 60 * 1000 * 1000 };
/* The value of is_stale for a filter that we may never have had.  It is not stored,
 * or a broker that forbids its UNSUBSCRIBE would get that again at every start. */
enum { GUESSED = 2 };

static void log_filter(const struct session *s, int level,
    const struct session_filter *f, const char *what, const char *detail)
{
    char text[100];

    postbag__printable(text, sizeof(text), f->text);
    postbag__log(s->link->log, level, POSTBAG_OK,
        "inbound link: filter %s: %s%s", text, what, detail);
}

static int is_lasting(const struct session *s)
{
    return s->link->options.session_expiry_s != 0;
}

/* ---- the list in the database ---- */

/* An MQTT client cannot ask the broker for its session's filters.  So
 * outbox_meta stores them under this key, for each destination (?1) and broker
 * (?2).  The row's existence also shows that we have had a session at that
 * broker. */
#define KEY "'" META_SESSION "' || ?1 || '/' || ?2"

/* Copies the stored filter list.  An extra NUL is appended, in case the list is
 * damaged and lacks its final NUL. */
static int copy_list(struct stmt *s, struct arena *out)
{
    size_t len = 0;
    const void *bytes = postbag__col_bytes(s, 0, &len);

    (void)postbag__arena_add(out, len > 0 ? bytes : "", len);
    return out->err;
}

static int write_list(
    struct lease *lease, uint32_t server, const struct arena *list)
{
    int err = postbag__lease_begin(lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(lease->db,
        "REPLACE INTO outbox_meta(key, value) VALUES (" KEY ", ?3)",
        SQL_TEXT(lease->dest), SQL_INT(server),
        SQL_BLOB(list->bytes, list->used - 1));
    return postbag__lease_end(lease, err);
}

/* Reads into s->stored the filters that earlier runs subscribed to.  Each one
 * that no consumer wants any more is added to s->filters as stale, so that we
 * unsubscribe from it.
 *
 * s->stored.bytes is NULL if the database has no list of filters, or if the
 * list cannot be read. */
static int load(struct session *s)
{
    struct stmt row;
    int found = SQL_SELECT(s->lease->db, &row,
        "SELECT value FROM outbox_meta WHERE key = " KEY,
        SQL_TEXT(s->lease->dest), SQL_INT(s->server));
    int err = found < 0 ? found : POSTBAG_OK;

    postbag__arena_free(&s->stored);
    if (found == 1)
        err = copy_list(&row, &s->stored);
    postbag__finish(&row);
    for (size_t at = 0; at < s->stored.used && err == POSTBAG_OK;) {
        const char *text = s->stored.bytes + at;

        if (postbag__filter_is_valid(text))
            err = postbag__filters_add(&s->filters, text, 1);
        at += strlen(text) + 1;
    }
    s->is_loaded = err == POSTBAG_OK;
    return err;
}

static int make_list(const struct session *s, struct arena *out)
{
    (void)postbag__arena_add(out, "", 0);
    for (size_t i = 0; i < s->filters.count; i++) {
        const struct session_filter *f = &s->filters.list[i];

        if (f->is_stale != GUESSED && (!f->is_covered || f->is_held))
            postbag__arena_append(out, f->text, strlen(f->text) + 1);
    }
    return out->err;
}

static int is_stored(const struct session *s, const struct arena *list)
{
    return s->stored.used == list->used &&
           memcmp(s->stored.bytes, list->bytes, list->used) == 0;
}

/* Saves a lasting session's filters if they have changed.  A stored list that could not
 * be read is never overwritten.  A failed save is retried later, and does not delay
 * commands. */
static void save(struct session *s, int64_t now_us)
{
    struct arena list = {0};
    int err = s->is_loaded && is_lasting(s) ? make_list(s, &list) : POSTBAG_OK;

    if (err == POSTBAG_OK && list.bytes != NULL && !is_stored(s, &list))
        err = write_list(s->lease, s->server, &list);
    s->save_us = err == POSTBAG_OK ? 0 : now_us + SAVE_AGAIN_US;
    if (err != POSTBAG_OK || list.bytes == NULL) {
        postbag__arena_free(&list);
        return;
    }
    postbag__arena_free(&s->stored);
    s->stored = list;
}

/* ---- SUBSCRIBE requests ---- */

/* Chooses the filters to subscribe to.  They are saved before any request is sent, so
 * that a crash cannot leave a subscription that the database does not list. */
static void plan(struct session *s, int64_t now_us)
{
    const struct link *l = s->link;

    postbag__overlap_plan(&s->filters,
        l->info.mqtt_version >= 5 &&
            POSTBAG__TRANSPORT_HAS(l->transport->ops, update_with_ids));
    save(s, now_us);
}

/* Subscribes to all filters at once, for a transport without
 * update_subscriptions.  If the broker refuses one filter, the whole request
 * fails. */
static void subscribe_plainly(struct session *s, int64_t now_us)
{
    const char **filters =
        postbag__alloc((s->filters.count + 1) * sizeof(*filters));
    size_t count = 0;

    for (size_t i = 0; filters != NULL && i < s->filters.count; i++)
        if (filter_is_needed(&s->filters.list[i]))
            filters[count++] = s->filters.list[i].text;
    if (filters != NULL)
        postbag__link_subscribe(s->link, now_us, filters, count);
    else
        postbag__link_fail(s->link, now_us, "no memory to subscribe");
    postbag__free(filters);
}

/* ---- the broker's SUBACKs and UNSUBACKs ---- */

static void take_unsuback(
    struct session *s, struct session_filter *f, int reason)
{
    if (reason < FILTER_FIRST_ERROR && f->is_covered) {
        f->is_held = 0;
        return;
    }
    if (reason < FILTER_FIRST_ERROR) {
        log_filter(s, POSTBAG_LOG_NOTICE, f,
            "unsubscribed, since no consumer wants it", "");
        postbag__filters_forget(&s->filters, f);
        return;
    }
    log_filter(s, POSTBAG_LOG_WARNING, f,
        "the broker refuses to unsubscribe: ", postbag_reason_text(reason, 0));
    /* Mark the filter as having failed too often (FILTER_STRIKES), so that no
     * further UNSUBSCRIBE is tried until the engine restarts. */
    f->strikes = FILTER_STRIKES;
}

/* Store the answer to a SUBSCRIBE, and log it only if it has changed. */
static void take_suback(struct session *s, struct session_filter *f, int reason)
{
    const struct request_rule *rule =
        postbag__subscription_rule(s->consumers->profile, f->text);
    int was_refused = filter_is_refused(f);

    if (reason == 0 && rule != NULL && rule->is_sent_once)
        /* The broker has granted QoS 0, which normally causes a warning.  But
         * the filter's rule says that the cloud service sends these commands
         * only with QoS 0.  So treat the grant as a full success. */
        reason = FILTER_GRANTED;
    if (reason >= FILTER_FIRST_ERROR && reason != f->reason)
        log_filter(s, POSTBAG_LOG_ERROR, f,
            "the broker refused the subscription: ",
            postbag_reason_text(reason, 0));
    else if (reason == 0 && f->reason != 0)
        log_filter(s, POSTBAG_LOG_WARNING, f,
            "granted at QoS 0 only: its commands can be lost", "");
    else if (reason < FILTER_FIRST_ERROR && was_refused)
        log_filter(s, POSTBAG_LOG_NOTICE, f, "granted now", "");
    if (reason < FILTER_FIRST_ERROR && was_refused)
        s->filters.retries = 0;
    f->reason = reason;
    f->strikes = 0;
}

static void count_problems(struct session *s, int64_t now_us)
{
    const struct link_options *o = &s->link->options;
    unsigned qos0 = 0;

    for (size_t i = 0; i < s->filters.count; i++) {
        const struct session_filter *f = &s->filters.list[i];

        if (filter_is_refused(f))
            postbag__link_note_suback(s->link, f->reason, now_us);
        else
            qos0 += f->reason == 0 && !f->is_covered;
    }
    s->meter->filters_qos0.count = qos0;
    s->meter->filters_refused.count = postbag__filters_plan_retry(
        &s->filters, now_us, o->reconnect_base_ms, o->reconnect_cap_ms);
}

static void take_answer(void *arg, struct session_filter *f, int reason)
{
    if (reason == POSTBAG_UNANSWERED)
        log_filter(arg, POSTBAG_LOG_ERROR, f,
            "going on without it: the broker repeatedly did not answer our ",
            filter_is_needed(f) ? "SUBSCRIBE" : "UNSUBSCRIBE");
    else if (!filter_is_needed(f))
        take_unsuback(arg, f, reason);
    else
        take_suback(arg, f, reason);
}

/* Processes the broker's answers to our SUBSCRIBE and UNSUBSCRIBE requests.  Call
 * it when all requests are answered, or when the connection has ended. */
static void take_answers(struct session *s, int64_t now_us)
{
    s->filters.is_refusing = s->refused_generation != 0;
    postbag__filters_take_answers(&s->filters, take_answer, s);
    plan(s, now_us);
    count_problems(s, now_us);
}

/* ---- a new connection ---- */

static void check_expiry(struct session *s)
{
    struct postbag_transport *t = s->link->transport;
    uint32_t asked_s = s->link->options.session_expiry_s;
    uint32_t granted_s = asked_s;
    int is_short;

    s->has_expiry = s->link->info.mqtt_version >= 5 &&
                    POSTBAG__TRANSPORT_HAS(t->ops, session_expiry);
    if (s->has_expiry)
        granted_s = t->ops->session_expiry(t);
    is_short = granted_s < asked_s;
    if (is_short &&
        (granted_s != s->granted_s || s->meter->session_shortened.count == 0))
        postbag__log(s->link->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "inbound link: the broker keeps the session for %lu s, not for %lu"
            " s (session_expiry_s): commands are lost in a longer outage",
            (unsigned long)granted_s, (unsigned long)asked_s);
    s->granted_s = granted_s;
    s->meter->session_shortened.count = is_short != 0;
}

/* A session that is older than our first connection comes from `postbag setup`, which
 * subscribes to gw/NAME/cmd/# so that early commands are kept.  The user may have
 * narrowed that filter since.  This adds it as stale, unless a consumer has it. */
static int add_filter_of_setup(struct session *s)
{
    for (size_t i = 0; i < s->filters.count; i++) {
        const char *own = s->filters.list[i].text;
        int len =
            strncmp(own, "gw/", 3) == 0 ? (int)strcspn(own + 3, "/+#") : 0;
        char text[300];

        if (len > 0 && snprintf(text, sizeof(text), "gw/%.*s/cmd/#", len,
                           own + 3) < (int)sizeof(text))
            return postbag__filters_add(&s->filters, text, GUESSED);
    }
    return POSTBAG_OK;
}

/* Collects the consumers' filters, and then those left from earlier runs.  The
 * consumers' filters must come first in the list, so that they are subscribed
 * before the old ones are unsubscribed. */
static int gather_filters(struct session *s)
{
    int err = POSTBAG_OK;

    for (size_t i = 0; i < s->consumers->count && err == POSTBAG_OK; i++)
        err = postbag__filters_add(
            &s->filters, postbag__consumers_subscription(s->consumers, i), 0);
    if (err != POSTBAG_OK)
        return err;
    err = load(s);
    if (err != POSTBAG_OK)
        postbag__log(s->link->log, POSTBAG_LOG_WARNING, err,
            "inbound link: cannot read the filters of earlier runs: %s",
            postbag_error_text(err));
    if (s->stored.bytes != NULL)
        return POSTBAG_OK;
    /* Without a list, the session may have any of our filters. */
    for (size_t i = 0; i < s->filters.count; i++)
        s->filters.list[i].is_held = 1;
    return add_filter_of_setup(s);
}

static void begin_connection(struct session *s, int64_t now_us)
{
    struct link *l = s->link;
    int had_session = s->has_connected && s->server == l->info.server;

    s->filters.link = l;
    s->has_connected = 1;
    s->server = l->info.server;
    if (gather_filters(s) != POSTBAG_OK) {
        postbag__link_fail(l, now_us, "no memory to subscribe");
        return;
    }
    check_expiry(s);
    if (!l->info.session_present) {
        if (is_lasting(s) && (had_session || s->stored.bytes != NULL) &&
            postbag__meter_count(&s->meter->sessions_lost, now_us))
            postbag__log(l->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
                "inbound link: the broker reports no session: unless it kept"
                " one anyway, commands that were sent while we were away are"
                " lost");
        postbag__filters_forget_stale(&s->filters);
        for (size_t i = 0; i < s->filters.count; i++)
            s->filters.list[i].is_held = 0;
    }
    plan(s, now_us);
    if (!POSTBAG__TRANSPORT_HAS(l->transport->ops, update_subscriptions)) {
        subscribe_plainly(s, now_us);
        return;
    }
    count_problems(s, now_us);
    postbag__filters_request_all(&s->filters, now_us);
}

/* ---- refused commands ---- */

void postbag__session_note_command(
    struct session *s, uint32_t generation, int err)
{
    s->refused_generation = err == POSTBAG_OK ? 0 : generation;
}

/* Returns the time at which to stop reporting that a command could not be stored.
 * `refused` is the generation of the connection that brought the command.
 *
 * A failure to store a command ends the connection, and the broker normally
 * redelivers the command on the next one.  If a later connection stays up for
 * REDELIVERY_US without that redelivery, we assume that the broker no longer has
 * the command. */
static int64_t refusal_ends_us(const struct session *s, unsigned refused)
{
    const struct link *l = s->link;

    if (refused == 0 || l->state != LINK_UP || l->generation == refused)
        return INT64_MAX;
    return l->up_us + REDELIVERY_US;
}

/* ---- interface ---- */

void postbag__session_step(
    struct session *s, enum link_change change, int64_t now_us)
{
    const struct link *l = s->link;
    int is_up = l->state == LINK_UP;
    int has_answers = s->filters.pending > 0 && (!is_up || l->suback_us == 0);
    unsigned refused = s->refused_generation;

    if (now_us >= refusal_ends_us(s, refused))
        (void)atomic_compare_exchange_strong(
            &s->refused_generation, &refused, 0);
    /* Save the consumers' names in the database once per run.  This needs no
     * connection to the broker. */
    if (now_us >= s->names_us)
        s->names_us =
            postbag__consumers_save(s->lease, s->consumers) == POSTBAG_OK
                ? INT64_MAX
                : now_us + SAVE_AGAIN_US;
    if (has_answers)
        take_answers(s, now_us);
    if (change == LINK_CAME_UP)
        begin_connection(s, now_us);
    else if (is_up && has_answers)
        postbag__filters_request_changes(&s->filters, now_us);
    else if (is_up && l->suback_us == 0 && s->filters.retry_us != 0 &&
             now_us >= s->filters.retry_us)
        postbag__filters_request_refused(&s->filters, now_us);
    if (s->save_us != 0 && now_us >= s->save_us)
        save(s, now_us);
    if (l->state == LINK_OFF || (l->state == LINK_UP && l->is_subscribed))
        s->down_us = 0;
    else if (s->down_us == 0)
        s->down_us = now_us;
}

int64_t postbag__session_deadline(const struct session *s)
{
    int64_t at_us = refusal_ends_us(s, s->refused_generation);

    if (s->names_us != 0 && s->names_us < at_us)
        at_us = s->names_us;
    if (s->save_us != 0 && s->save_us < at_us)
        at_us = s->save_us;
    if (s->link->state == LINK_UP && s->link->suback_us == 0 &&
        s->filters.retry_us != 0 && s->filters.retry_us < at_us)
        return s->filters.retry_us;
    return at_us;
}

void postbag__session_close(struct session *s)
{
    postbag__filters_clear(&s->filters);
    postbag__arena_free(&s->stored);
}
