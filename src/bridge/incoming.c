/* SPDX-License-Identifier: MIT */
/* Stores messages from the remote broker in the inbox, where they wait to be
 * forwarded to a local broker.  Each row is a command for the consumer
 * forward/NAME, where NAME is the name of the [forward] section.
 *
 * A row's headers keep the rest of the MQTT message:
 *   postbag.retain  the RETAIN flag
 *   postbag.text    whether the payload is marked as text
 *   N:name          the user property `name`, which was at position N */
#include "bridge/incoming.h"

#include <string.h>

#include "base/arena.h"
#include "base/moment.h"
#include "bridge/echo.h"
#include "bridge/records.h"
#include "bridge/transient.h"

enum { RETRY_MAX_MS = 86400000 };

/* ---- storing ----------------------------------------------------------- */

static char *make_headers(
    const struct postbag_frame *f, const char *but_stream, int retain)
{
    struct jsonobject json = {0};

    postbag__jsonobject_add(&json, "postbag.retain", retain ? "1" : "0");
    postbag__jsonobject_add(&json, "postbag.text", f->is_text ? "1" : "0");
    frame_append_properties(&json, f, but_stream);
    return postbag__jsonobject_end(&json);
}

/*
 * Adds the message to the inbox.  Set is_replay for a retained value that the
 * remote broker sent in response to a SUBSCRIBE.
 *
 * Such a value may be one that we forwarded to the remote broker earlier.  It then
 * has a user property that marks it as ours, and the inbox row omits that property.
 * Otherwise the local broker would retain the property with the value.  If we ever
 * had to forward the value again, echo_has_looped would see the property and
 * mistake the value for a loop.
 */
static int add_row(
    struct store *s, const struct crossing *c, int is_replay, int retain)
{
    const struct postbag_frame *f = c->frame;
    char *headers = make_headers(f, is_replay ? s->stream : NULL, retain);
    const struct postbag_command row = {.struct_size = sizeof(row),
        .consumer = c->route->consumer,
        .topic = c->topic[LOCAL],
        .payload = f->payload,
        .payload_len = f->payload_len,
        .content_type = f->content_type,
        .response_topic = f->response_topic,
        .correlation = f->correlation,
        .correlation_len = f->correlation_len,
        .headers = headers};
    int err = headers != NULL
                  ? store_explain(s, postbag_inbox_add(s->writer, &row,
                                         (int64_t)f->expiry_s * 1000))
                  : store_no_memory(s);

    postbag__free(headers);
    return err;
}

/* Handles a message from the remote broker for one [forward] section.  It chooses
 * an action (enum retained_action), and adds an inbox row if the message must be
 * forwarded.  It reports the action by setting the bit 1 << action in *actions. */
static int cross(struct bridge_context *ctx, const struct crossing *c,
    const struct arrival *a, unsigned *actions)
{
    const struct postbag_frame *f = &a->frame;
    struct retained_facts facts = {.origin = a->origin,
        .is_own = frame_own_property(f, ctx->store.stream) != NULL};
    int action = records_decide(ctx, c, &facts);
    int is_replay = retained_is_replay(&facts);
    int retain = f->retain && action != RETAINED_REPEAT;
    int err = POSTBAG_OK;

    if (action < 0)
        return action;
    if (!is_replay && echo_returns(ctx, f, c->topic[LOCAL]))
        return POSTBAG_OK;
    if (action == RETAINED_REPEAT)
        action = RETAINED_CROSS;
    if (action == RETAINED_CROSS && transient_skips(ctx, c->route, REMOTE, a))
        action = f->retain ? RETAINED_WAIT : RETAINED_SKIP;
    if (action == RETAINED_CROSS)
        err = add_row(&ctx->store, c, is_replay, retain);
    if (err == POSTBAG_OK)
        *actions |= 1u << action;
    if (err != POSTBAG_OK || action != RETAINED_CROSS)
        return err;
    /* Wake the thread that publishes the row.  It is safe to do that before the
     * commit: the thread needs the database's mutex to look for the row, and we
     * hold that mutex until we have committed. */
    c->route->local.has_new_rows = 1;
    wake_link(ctx, c->route);
    return retain ? records_note_stored(ctx, c) : POSTBAG_OK;
}

/* Forwards the retained values of all local brokers to the remote broker again.
 * Call this when one topic at the remote broker has reverted to an older
 * retained value.  That is a sign that its other topics may be out of date too. */
static int resend(struct bridge_context *ctx)
{
    int result = 0;

    for (struct route *r = ctx->routes.first; r != NULL && result >= 0;
         r = r->next) {
        result = records_forget_crossings(ctx, r);
        if (result == 1)
            host_log(&ctx->host, POSTBAG_LOG_WARNING, r->consumer,
                "the remote broker has gone back to an older retained value: "
                "sending ours again");
        r->local.awaits_target = !ctx->remote.is_read;
        if (ctx->remote.is_read)
            ask_for_replay(ctx, r);
    }
    return result < 0 ? result : POSTBAG_OK;
}

/* Records `f` as the remote broker's retained value on its topic.  `actions` has
 * one bit for each enum retained_action that a [forward] section chose.  If any
 * section chose RETAINED_WAIT, nothing is recorded, because the value will be
 * fetched and compared again later. */
static int record(
    struct bridge_context *ctx, const struct postbag_frame *f, unsigned actions)
{
    int err = (actions & 1u << RETAINED_RESEND) != 0 ? resend(ctx) : POSTBAG_OK;

    if ((actions & 1u << RETAINED_WAIT) != 0)
        ctx->remote.awaits_target = 1;
    else if (err == POSTBAG_OK && f->retain && actions > 1u << RETAINED_SKIP)
        err = records_note_seen(ctx, NULL, f, actions == 1u << RETAINED_RECORD);
    return err;
}

int incoming_store(struct bridge_context *ctx, const struct arrival *a)
{
    const struct postbag_frame *f = &a->frame;
    unsigned actions = 0;
    int loss = POSTBAG_OK;
    int err = POSTBAG_OK;
    struct mapping to;

    if (store_is_relay_topic(&ctx->store, f->topic))
        return STORED_NOTHING;
    for (struct route *r = ctx->routes.first; r != NULL && err == POSTBAG_OK;
         r = r->next) {
        if (routes_map(&ctx->routes, r, REMOTE, f->topic, &to) != MATCH_CROSSES)
            continue;
        char *topic = mapping_topic(&to);
        const struct crossing c = {r, REMOTE, {topic, f->topic}, f};

        err = topic != NULL ? cross(ctx, &c, a, &actions)
                            : store_no_memory(&ctx->store);
        postbag__free(topic);
        /* If the message can never be stored for this [forward] section, remember
         * the error but continue.  The other sections must still get the
         * message. */
        if (error_is_permanent(err)) {
            loss = err;
            err = POSTBAG_OK;
        }
    }
    if (err == POSTBAG_OK && loss != POSTBAG_OK)
        return loss;
    if (err == POSTBAG_OK)
        err = record(ctx, f, actions);
    if ((actions & 1u << RETAINED_CROSS) == 0)
        return err;
    return err == POSTBAG_OK ? STORED_NEW : store_end(&ctx->store, err);
}

/* ---- loading ----------------------------------------------------------- */

enum column {
    ARRIVAL,
    TOPIC,
    PAYLOAD,
    CONTENT_TYPE,
    RESPONSE_TOPIC,
    CORRELATION,
    HEADERS,
    ATTEMPTS,
    WAIT_MS,
    REMAINING_MS,
    RECEIVED_MS,
    BOOT,
    MONO_MS
};

/* Parses an inbox row's headers.  Sets f->retain, f->is_text and
 * f->property_count, and appends each user property's name and value to `texts`,
 * each with its NUL. */
static int read_headers(struct store *s, const char *headers,
    struct postbag_frame *f, struct arena *texts)
{
    struct stmt row;
    int found = SQL_SELECT(&s->db, &row, "SELECT key, value FROM json_each(?1)",
        SQL_TEXT(headers));

    for (; found == 1; found = postbag__row(&row)) {
        const char *key = postbag__col_string(&row, 0);
        const char *value = postbag__col_string(&row, 1);
        const char *colon = strchr(key, ':');

        if (colon != NULL) {
            postbag__arena_append(texts, colon + 1, strlen(colon));
            postbag__arena_append(texts, value, strlen(value) + 1);
            f->property_count++;
        }
        f->retain |= strcmp(key, "postbag.retain") == 0 && value[0] == '1';
        f->is_text |= strcmp(key, "postbag.text") == 0 && value[0] == '1';
    }
    postbag__finish(&row);
    return texts->err != POSTBAG_OK ? store_no_memory(s) : found;
}

static struct incoming *copy_with_properties(struct bridge_context *ctx,
    struct route *r, struct postbag_frame f, const char *texts)
{
    struct postbag_property *list =
        postbag__alloc((f.property_count + 1) * sizeof(*list));

    if (list == NULL)
        return NULL;
    for (size_t i = 0; i < f.property_count; i++) {
        list[i].name = texts;
        list[i].value = texts + strlen(texts) + 1;
        texts = list[i].value + strlen(list[i].value) + 1;
    }
    f.properties = list;
    struct incoming *m = postbag__alloc(sizeof(*m) + postbag__frame_bytes(&f));
    if (m != NULL)
        *postbag__frame_copy(&m->frame, m + 1, &f) =
            (struct postbag_property){MARK, m->mark};
    if (m != NULL && f.topic != NULL && echo_needs_mark(ctx, r, f.topic)) {
        frame_mark(&f, postbag__db_path(&ctx->store.db), m->mark);
        m->frame.property_count++;
    }
    postbag__free(list);
    return m;
}

static int has_reboot_ended_lifetime(struct stmt *row, const struct moment *now)
{
    struct moment arrival = {.wall_ms = postbag__col_i64(row, RECEIVED_MS)};

    if (postbag__col_copy(row, BOOT, arrival.boot, sizeof(arrival.boot)))
        arrival.mono_ms = postbag__col_i64(row, MONO_MS);
    return postbag__moment_ends_deadline(&arrival, now, 0);
}

static int read_row(struct bridge_context *ctx, struct route *r,
    struct stmt *row, const struct moment *now, struct incoming **out)
{
    struct postbag_frame f = {.topic = postbag__col_text(row, TOPIC),
        .content_type = postbag__col_text(row, CONTENT_TYPE),
        .response_topic = postbag__col_text(row, RESPONSE_TOPIC)};
    struct arena texts = {0};
    ptrdiff_t at = postbag__arena_add(&texts, "", 0);
    int64_t arrival = postbag__col_i64(row, ARRIVAL);
    int is_retry = postbag__col_i64(row, ATTEMPTS) > 0;

    f.payload = postbag__col_bytes(row, PAYLOAD, &f.payload_len);
    f.correlation = postbag__col_bytes(row, CORRELATION, &f.correlation_len);
    int result =
        read_headers(&ctx->store, postbag__col_text(row, HEADERS), &f, &texts);
    if (result == POSTBAG_OK && f.retain) {
        /* Clear RETAIN if a newer value of the topic may have reached the local
         * broker first, so that this old value does not replace it. */
        result =
            records_is_overtaken(&ctx->store, r, f.topic, arrival, is_retry);
        f.retain = result == 0;
    }
    if (result >= 0)
        *out = copy_with_properties(ctx, r, f, postbag__arena_at(&texts, at));
    postbag__arena_free(&texts);
    if (*out == NULL)
        return result < 0 ? result : store_no_memory(&ctx->store);

    struct incoming *m = *out;
    int64_t remaining_ms = postbag__col_i64(row, REMAINING_MS);
    int64_t wait_ms = postbag__col_i64(row, WAIT_MS);
    m->arrival = arrival;
    m->is_retry = is_retry;
    m->wait_ms = wait_ms <= RETRY_MAX_MS ? wait_ms : 0;
    if (!postbag__col_is_null(row, REMAINING_MS)) {
        m->is_expired =
            remaining_ms <= 0 || has_reboot_ended_lifetime(row, now);
        m->frame.expiry_s = (uint32_t)((remaining_ms + 999) / 1000);
    }
    return POSTBAG_OK;
}

int incoming_load(struct bridge_context *ctx, struct route *r, int64_t after,
    struct incoming **out)
{
    const struct postbag_port *port = ctx->host.port;
    uint8_t boot[16] = {0};
    struct stmt row;

    *out = NULL;
    (void)port->boot_id(port->ctx, boot);
    const struct moment now = postbag__moment_now(port, boot);
    /* The two computed columns are the time until the row's retry, and the time
     * until its expiry.
     *
     * The time until expiry depends on the row's age.  If the row arrived during
     * this boot (?3), the age is measured with the monotonic clock (?4).
     * Otherwise it is measured with the wall clock (?5).  If received_ms is below
     * ?6, the wall clock was not set when the row arrived, and the age counts as
     * 0. */
    int result = SQL_SELECT(&ctx->store.db, &row,
        "SELECT arrival, topic, payload, content_type, response_topic,"
        " correlation_data, iif(json_valid(headers), headers, '{}'), attempts,"
        " iif(due_boot = ?3, due_ms - ?4, 0),"
        " expires_ms - max(0, iif(boot = ?3, ?4 - mono_ms,"
        "  iif(received_ms >= ?6, ?5 - received_ms, 0))),"
        " received_ms, boot, mono_ms"
        " FROM inbox WHERE consumer = ?1 AND state IN ('due', 'deferred')"
        " AND state = 'due' AND arrival > ?2 ORDER BY arrival LIMIT 1",
        SQL_TEXT(r->consumer), SQL_INT(after), SQL_BLOB(boot, sizeof(boot)),
        SQL_INT(now.mono_ms), SQL_INT(now.wall_ms),
        SQL_INT(POSTBAG_CLOCK_IS_SET_MS));

    if (result == 1)
        result = read_row(ctx, r, &row, &now, out);
    postbag__finish(&row);
    return result;
}

/* ---- finishing --------------------------------------------------------- */

/*
 * Deletes an inbox row after it was forwarded.  A normal command keeps its row so
 * that its id is remembered, but a forwarded message has no such id.
 *
 * The inbox's newest row is an exception, because deleting it would let the next
 * row reuse its arrival number.  That row is only marked as done.  *kept remembers
 * it, so that a later call can delete it.
 */
int incoming_finish(struct bridge_context *ctx, const struct route *r,
    int64_t arrival, int64_t *kept)
{
    struct store *s = &ctx->store;
    int err = SQL_RUN(&s->db,
        "UPDATE inbox SET state = 'done', payload = NULL, content_type = NULL,"
        " response_topic = NULL, correlation_data = NULL, headers = NULL,"
        " expires_ms = NULL, due_boot = NULL, due_ms = NULL, error = NULL,"
        " attempts = attempts + 1, processed_ms = ?3"
        " WHERE arrival = ?2 AND consumer = ?1 AND state = 'due'"
        " AND ?2 = (SELECT max(arrival) FROM inbox)",
        SQL_TEXT(r->consumer), SQL_INT(arrival),
        SQL_INT(ctx->host.port->wall_ms(ctx->host.port->ctx)));
    int is_newest = err == POSTBAG_OK && postbag__changes(&s->db) > 0;

    if (err == POSTBAG_OK)
        err = SQL_RUN(&s->db,
            "DELETE FROM inbox WHERE arrival IN (?2, ?3) AND +consumer = ?1"
            " AND arrival < (SELECT max(arrival) FROM inbox)",
            SQL_TEXT(r->consumer), SQL_INT(arrival), SQL_INT(*kept));
    if (is_newest)
        *kept = arrival;
    return err;
}
