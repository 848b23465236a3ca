/* SPDX-License-Identifier: MIT */
/* Stores messages from a local broker in the outbox. */
#include "bridge/outgoing.h"

#include <string.h>
#include <strings.h>

#include "base/hex.h"
#include "bridge/echo.h"
#include "bridge/frame.h"
#include "bridge/records.h"
#include "bridge/transient.h"

enum { PAYLOAD_MAX = 16777216 };

struct converted {
    /* The pointers in `message` point into the received frame, or to the fields
     * below. */
    struct postbag_message message;
    struct postbag_id id;
    const char *topic;
    char *headers, *coalesce;
};

/* ---- the message's own id ---------------------------------------------- */

/* If the message's own id is a UUID, the outbox row gets the same id, so that
 * `postbag show` finds the row by it. */
static void adopt_id(struct converted *out, const char *id)
{
    if (id != NULL && postbag_id_parse(&out->id, id) == POSTBAG_OK)
        out->message.id = &out->id;
}

/* Returns 1 if the payload is a CloudEvent in JSON, and passes its id to adopt_id.
 * We must look into the payload because MQTT 3.1.1 has no content type. */
static int has_id_in_payload(
    struct store *s, const struct postbag_frame *f, struct converted *out)
{
    static const char member[] = "\"specversion\"";

    if (f->payload_len == 0 || f->payload_len > PAYLOAD_MAX ||
        memmem(f->payload, f->payload_len, member, strlen(member)) == NULL)
        return 0;
    struct stmt row;
    /* The query fails if the payload is not JSON.  Such a payload has no id, so
     * a failure counts as "not found". */
    int found = SQL_SELECT(&s->db, &row,
        "SELECT json_extract(?1, '$.id') WHERE json_type(?1, '$.id') = 'text'"
        " AND json_type(?1, '$.specversion') = 'text'",
        SQL_TEXT_N(f->payload, f->payload_len));
    if (found == 1)
        adopt_id(out, postbag__col_text(&row, 0));
    postbag__finish(&row);
    return found == 1;
}

/* Returns the first user property of this name, or NULL. */
static const char *property(const struct postbag_frame *f, const char *name)
{
    for (size_t i = 0; i < f->property_count; i++)
        if (strcmp(f->properties[i].name, name) == 0)
            return f->properties[i].value;
    return NULL;
}

/* Returns 1 if the message has an envelope of its own, so that Postbag must add
 * no attributes.  An id alone is no envelope: the message keeps it, and gets the
 * other attributes, which a receipt needs. */
static int has_envelope(
    struct store *s, const struct postbag_frame *f, struct converted *out)
{
    static const char event[] = "application/cloudevents";
    const char *id = property(f, "id");
    int is_event = has_id_in_payload(s, f, out) ||
                   (f->content_type != NULL &&
                       strncasecmp(f->content_type, event, strlen(event)) == 0);

    if (id == NULL)
        return is_event;
    out->message.id = NULL;
    adopt_id(out, id);
    return is_event || property(f, "specversion") != NULL ||
           property(f, "source") != NULL || property(f, "sequence") != NULL;
}

/* ---- headers ----------------------------------------------------------- */

static char *make_headers(
    const struct store *s, const struct postbag_frame *f, int is_whole)
{
    struct jsonobject json = {0};
    char via[VIA_DIGITS + 1] = "";

    postbag__jsonobject_add(
        &json, "postbag.forwarded", is_whole ? "own id" : "no id");
    frame_append_properties(&json, f, NULL);
    if (f->response_topic != NULL)
        postbag__jsonobject_add(&json, "response_topic", f->response_topic);
    if (f->correlation_len > 0) {
        char *hex = postbag__alloc(2 * f->correlation_len + 1);

        if (hex != NULL)
            postbag__jsonobject_add(&json, "correlation_data_hex",
                postbag__hex_encode(hex, f->correlation, f->correlation_len));
        json.failed |= hex == NULL;
        postbag__free(hex);
    }
    if ((is_whole || property(f, "id") != NULL) && !s->options.is_raw)
        postbag__jsonobject_add(
            &json, "0:" VIA, memcpy(via, s->stream, VIA_DIGITS));
    return postbag__jsonobject_end(&json);
}

/* ---- the message ------------------------------------------------------- */

/* Returns the shorter of the configured ttl_ms and the message's own expiry, in
 * ms.  In the arguments and the result, 0 means no limit. */
static int64_t ttl_ms(uint32_t limit_ms, uint32_t expiry_s)
{
    int64_t own_ms = (int64_t)expiry_s * 1000;

    return own_ms == 0 || (limit_ms != 0 && limit_ms < own_ms) ? limit_ms
                                                               : own_ms;
}

/* Builds the outbox message for a received frame.  The caller has set
 * out->topic. */
static int convert(struct store *s, const struct route_options *r,
    const struct postbag_frame *f, struct converted *out)
{
    struct postbag_message *m = &out->message;

    *m = (struct postbag_message){
        .struct_size = sizeof(*m),
        .topic = out->topic,
        .payload = f->payload,
        .payload_len = f->payload_len,
        .key = r->topic_as_key ? out->topic : NULL,
        .content_type = f->content_type,
        .ttl_ms = ttl_ms(r->ttl_ms, f->expiry_s),
        .priority = r->priority,
        .retain = f->retain && r->retain,
        .is_text = f->is_text,
    };
    m->headers = out->headers = make_headers(s, f, has_envelope(s, f, out));
    /* A new message replaces a waiting one that has the same m->coalesce.  We use
     * the topic for that, such as "a/b".  A retained message uses "#a/b" instead,
     * so that a message without RETAIN cannot replace it.  This name cannot clash
     * with a topic, because no topic contains "#". */
    if (r->coalesce)
        m->coalesce = out->coalesce =
            mapping_topic(&(struct mapping){m->retain ? "#" : "", out->topic});
    return out->headers != NULL && (out->coalesce != NULL || !r->coalesce)
               ? POSTBAG_OK
               : store_no_memory(s);
}

/* ---- storing ----------------------------------------------------------- */

/* Returns 1 if an equal message is among the newest 1000 rows of the outbox.
 * This lookup is needed because the DUP flag does not prove a duplicate:
 * mosquitto sets that flag on its whole backlog. */
static int is_stored(struct store *s, const struct postbag_message *m)
{
    return SQL_FIND(&s->db,
               "SELECT 1 FROM (SELECT topic, payload, headers FROM outbox"
               " ORDER BY seq DESC LIMIT 1000)"
               " WHERE topic = ?1 AND headers = ?2"
               " AND CAST(payload AS BLOB) = ?3",
               SQL_TEXT(m->topic), SQL_TEXT(m->headers),
               SQL_BLOB(m->payload, m->payload_len)) == 1;
}

/* Puts the message into the outbox.  A message that looks like a duplicate is put
 * too, because it may be a new reading with the same value.  For such a message,
 * the result is STORED_AGAIN. */
static int put(
    struct store *s, const struct arrival *a, struct postbag_message *m)
{
    int is_duplicate = a->may_repeat && is_stored(s, m);

    /* A trial put only tests whether there is room, and the caller rolls it back.
     * Omit the payload, because SQLite would write a large payload to the WAL even
     * before the rollback. */
    if (a->is_trial)
        m->payload_len = 0;
    int err = postbag_put(s->writer, m, NULL);
    if (err == POSTBAG_EINVAL && m->is_text) {
        /* The message is marked as text, but its payload may be invalid UTF-8,
         * because brokers need not check that.  Try again as binary. */
        m->is_text = 0;
        err = postbag_put(s->writer, m, NULL);
    }
    if (err != POSTBAG_OK)
        return store_explain(s, err);
    return is_duplicate ? STORED_AGAIN : STORED_NEW;
}

static int queue(struct bridge_context *ctx, const struct crossing *c,
    const struct arrival *a)
{
    struct converted m = {.topic = c->topic[REMOTE]};
    int result = convert(&ctx->store, &c->route->options, &a->frame, &m);

    if (result == POSTBAG_OK)
        result = put(&ctx->store, a, &m.message);
    postbag__free(m.headers);
    postbag__free(m.coalesce);
    int err = result >= 0 && a->frame.retain ? records_note_stored(ctx, c)
                                             : POSTBAG_OK;
    return err == POSTBAG_OK ? result : store_end(&ctx->store, err);
}

/* A message that we ourselves published at the local broker is normally not
 * forwarded back.  Returns 1 if we may make an exception for `c`, to restore a
 * retained value at the remote broker.  All of these must be true:
 * - The local broker sent the value in answer to a SUBSCRIBE.
 * - We have a record of the local broker's value on this topic.
 * - The value would return to the remote topic that it came from.
 *
 * The last condition has a side effect.  Suppose that the local broker loses a
 * value that a local program published, and we restore it from the remote broker.
 * From then on, the value counts as published by us.  So a rule that is added later
 * cannot forward the value to a different remote topic. */
static int may_restore(struct bridge_context *ctx, const struct crossing *c,
    const struct retained_facts *facts)
{
    struct mapping back;

    return retained_is_replay(facts) && facts->value != VALUE_UNKNOWN &&
           routes_map(&ctx->routes, c->route, REMOTE, c->topic[REMOTE],
               &back) == MATCH_CROSSES &&
           mapping_equals(&back, c->topic[LOCAL]);
}

/* Asks the remote broker to resend all its retained values, so that they can be
 * compared with the local ones.  Call this when the local broker has gone back
 * to an older value on one topic, because its other values may then be old
 * too. */
static int resend(struct bridge_context *ctx, const struct crossing *c)
{
    int result = records_forget_crossings(ctx, NULL);

    if (result == 1)
        host_log(&ctx->host, POSTBAG_LOG_WARNING, c->route->consumer,
            "the local broker has gone back to an older retained value: "
            "fetching the remote ones again");
    if (c->route->local.is_read)
        ask_for_replay(ctx, NULL);
    else
        ctx->remote.awaits_target = 1;
    return result < 0 ? result : records_note_seen(ctx, c->route, c->frame, 0);
}

static int cross(struct bridge_context *ctx, const struct crossing *c,
    const struct arrival *a)
{
    const struct postbag_frame *f = &a->frame;
    struct retained_facts facts = {.origin = a->origin,
        .is_own = frame_has_mark(f, postbag__db_path(&ctx->store.db))};
    int action = records_decide(ctx, c, &facts);
    struct arrival sent = *a;

    if (action < 0)
        return action;
    /* We published this message at the local broker ourselves, so do not send it
     * back to the remote broker.
     *
     * We may still have to record its value, because each [forward] section keeps
     * its own records of retained values.  Suppose that section A published the
     * value, and section B (c->route) receives it here.  Only A has recorded the
     * value, so B must record it now.  We recognize this case because B has no rule
     * that publishes on this topic. */
    if (facts.is_own && !may_restore(ctx, c, &facts))
        return f->retain && routes_count(&ctx->routes, c->route, REMOTE,
                                RULE_REACHES, f->topic) == 0
                   ? records_note_seen(ctx, c->route, f, 0)
                   : STORED_NOTHING;
    if (action == RETAINED_RESEND)
        return resend(ctx, c);
    if (action == RETAINED_REPEAT) {
        sent.frame.retain = 0;
        action = RETAINED_CROSS;
    }
    if (action == RETAINED_RECORD)
        return records_note_seen(ctx, c->route, f, 1);
    if (action == RETAINED_CROSS && transient_skips(ctx, c->route, LOCAL, a))
        action = RETAINED_WAIT;
    c->route->local.awaits_target |= action == RETAINED_WAIT;
    if (action != RETAINED_CROSS)
        return STORED_NOTHING;
    return echo_has_looped(&ctx->store, c->route, f) ? DROPPED_OWN_OUTPUT
                                                     : queue(ctx, c, &sent);
}

int outgoing_store(
    struct bridge_context *ctx, struct route *r, const struct arrival *a)
{
    struct mapping to;
    enum match match = routes_map(&ctx->routes, r, LOCAL, a->frame.topic, &to);

    if (match != MATCH_CROSSES)
        return match == MATCH_NONE ? DROPPED_UNMATCHED : STORED_NOTHING;
    char *topic = mapping_topic(&to);
    const struct crossing c = {r, LOCAL, {a->frame.topic, topic}, &a->frame};
    int result =
        topic != NULL ? cross(ctx, &c, a) : store_no_memory(&ctx->store);

    postbag__free(topic);
    return result;
}
