/* SPDX-License-Identifier: MIT */
/* See outgoing.h. */
#include "forward/outgoing.h"

#include <string.h>
#include <strings.h>

#include "forward/frame.h"
#include "forward/incoming.h"
#include "forward/newest.h"

enum { PAYLOAD_MAX = 16777216 };

struct converted {
    struct postbag_message message; /* also points into the frame */
    struct postbag_id id;
    char *topic, *headers, *coalesce;
};

static int starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/* Did this relay publish it at the remote broker? */
static int is_own_output(
    const struct store *s, const struct route *r, const struct postbag_frame *f)
{
    const char *prefix = r->prefix;

    if (frame_is_of_stream(f, s->stream) || store_is_relay_topic(s, f->topic))
        return 1;
    /* Once can be a coincidence. */
    return prefix != NULL && starts_with(f->topic, prefix) &&
           starts_with(f->topic + strlen(prefix), prefix);
}

/* ---- the message's own id ---------------------------------------------- */

/* An id that is a UUID also becomes the row's, so that postbag show finds it. */
static void adopt_id(struct converted *out, const char *id)
{
    if (id != NULL && postbag_id_parse(&out->id, id) == POSTBAG_OK)
        out->message.id = &out->id;
}

/* A CloudEvent in JSON.  MQTT 3.1.1 has no content type that would say so. */
static int has_id_in_payload(
    sqlite3 *db, const struct postbag_frame *f, struct converted *out)
{
    static const char member[] = "\"specversion\"";
    sqlite3_stmt *s = NULL;
    int is_found;

    if (f->payload_len == 0 || f->payload_len > PAYLOAD_MAX ||
        memmem(f->payload, f->payload_len, member, strlen(member)) == NULL)
        return 0;
    /* Anything but JSON makes the step fail. */
    (void)sqlite3_prepare_v2(db,
        "SELECT json_extract(?1, '$.id') WHERE json_type(?1, '$.id') = 'text'"
        " AND json_type(?1, '$.specversion') = 'text'",
        -1, &s, NULL);
    (void)sqlite3_bind_text(s, 1, f->payload, (int)f->payload_len, NULL);
    is_found = sqlite3_step(s) == SQLITE_ROW;
    if (is_found)
        adopt_id(out, (const char *)sqlite3_column_text(s, 0));
    (void)sqlite3_finalize(s);
    return is_found;
}

static int has_own_id(
    sqlite3 *db, const struct postbag_frame *f, struct converted *out)
{
    static const char event[] = "application/cloudevents";

    for (size_t i = 0; i < f->property_count; i++) {
        if (strcmp(f->properties[i].name, "id") == 0) {
            adopt_id(out, f->properties[i].value);
            return 1;
        }
    }
    return has_id_in_payload(db, f, out) ||
           (f->content_type != NULL &&
               strncasecmp(f->content_type, event, strlen(event)) == 0);
}

/* ---- headers ----------------------------------------------------------- */

static char *make_headers(
    const struct store *s, const struct postbag_frame *f, int has_id)
{
    sqlite3_str *json = sqlite3_str_new(NULL);

    sqlite3_str_appendf(
        json, "{\"postbag.forwarded\":\"%s\"", has_id ? "own id" : "no id");
    frame_append_properties(json, f, NULL);
    if (f->response_topic != NULL) {
        sqlite3_str_appendall(json, ",\"response_topic\":\"");
        frame_append_escaped(json, f->response_topic);
        sqlite3_str_appendall(json, "\"");
    }
    if (f->correlation_len > 0) {
        sqlite3_str_appendall(json, ",\"correlation_data_hex\":\"");
        for (size_t i = 0; i < f->correlation_len; i++)
            sqlite3_str_appendf(
                json, "%02x", ((const unsigned char *)f->correlation)[i]);
        sqlite3_str_appendall(json, "\"");
    }
    if (has_id && !s->options.is_raw)
        sqlite3_str_appendf(
            json, ",\"0:" VIA "\":\"%.*s\"", VIA_DIGITS, s->stream);
    sqlite3_str_appendall(json, "}");
    return sqlite3_str_finish(json);
}

/* ---- the message ------------------------------------------------------- */

/* The shorter one; 0 is unlimited. */
static int64_t ttl_ms(uint32_t limit_ms, uint32_t expiry_s)
{
    int64_t own_ms = (int64_t)expiry_s * 1000;

    return own_ms == 0 || (limit_ms != 0 && limit_ms < own_ms) ? limit_ms
                                                               : own_ms;
}

/* out->topic is set. */
static int convert(struct store *s, const struct route *r,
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
    m->headers = out->headers = make_headers(s, f, has_own_id(s->db, f, out));
    /* Only a retained value replaces a retained value.  No topic has a '#'. */
    if (r->coalesce)
        m->coalesce = out->coalesce =
            sqlite3_mprintf("%s%s", m->retain ? "#" : "", out->topic);
    return out->topic != NULL && out->headers != NULL &&
                   (out->coalesce != NULL || !r->coalesce)
               ? POSTBAG_OK
               : forward_fail(&s->fault, POSTBAG_ENOMEM, "out of memory");
}

/* ---- storing ----------------------------------------------------------- */

/* The DUP flag alone says little: mosquitto sets it on its whole backlog. */
static int is_stored(sqlite3 *db, const struct postbag_message *m)
{
    sqlite3_stmt *stmt = NULL;

    (void)sqlite3_prepare_v2(db,
        "SELECT 1 FROM (SELECT topic, payload, headers FROM outbox"
        " ORDER BY seq DESC LIMIT 1000)"
        " WHERE topic = ?1 AND headers = ?2 AND CAST(payload AS BLOB) = ?3",
        -1, &stmt, NULL);
    (void)sqlite3_bind_text(stmt, 1, m->topic, -1, NULL);
    (void)sqlite3_bind_text(stmt, 2, m->headers, -1, NULL);
    (void)sqlite3_bind_blob(stmt, 3, m->payload_len > 0 ? m->payload : "",
        (int)m->payload_len, NULL);
    int is_found = sqlite3_step(stmt) == SQLITE_ROW;
    (void)sqlite3_finalize(stmt);
    return is_found;
}

/* A duplicate is queued too: it cannot be told for certain from a reading that
 * did not change. */
static int put(
    struct store *s, const struct arrival *a, struct postbag_message *m)
{
    int is_duplicate = a->may_repeat && is_stored(s->db, m);

    if (a->is_trial) /* a large one would spill into the WAL */
        m->payload_len = 0;
    int err = postbag_put(s->writer, m, NULL);
    if (err == POSTBAG_EINVAL && m->is_text) {
        /* Brokers need not check that claim.  Keep the payload without it. */
        m->is_text = 0;
        err = postbag_put(s->writer, m, NULL);
    }
    if (err != POSTBAG_OK)
        return store_explain(s, err);
    return is_duplicate ? STORED_AGAIN : STORED_NEW;
}

/* Directly after the put.  An error ends the transaction. */
static int note_retained(struct forward_context *ctx,
    const struct retained *local, const struct postbag_message *m)
{
    const struct retained remote = {NULL, m->topic, local->frame};
    struct carrier by = {.lane = m->priority};
    int err = POSTBAG_OK;

    if (local->frame->retain || m->retain)
        err =
            store_integer(&ctx->store, "SELECT max(seq) FROM outbox", &by.seq);
    if (err == POSTBAG_OK && local->frame->retain)
        err = retained_note(ctx, local, by);
    if (err == POSTBAG_OK && m->retain)
        err = retained_note(ctx, &remote, by);
    if (err == POSTBAG_OK && m->retain)
        err = newest_note(&ctx->store, local, m->topic, by);
    return err == POSTBAG_OK ? err : store_end(&ctx->store, err);
}

static int queue(struct forward_context *ctx, const struct retained *local,
    const struct arrival *a, const struct mapping *to)
{
    struct converted m = {
        .topic = sqlite3_mprintf("%s%s", to->prefix, to->rest)};
    int result = convert(&ctx->store, local->route, &a->frame, &m);

    if (result == POSTBAG_OK)
        result = put(&ctx->store, a, &m.message);
    int err = result < 0 ? result : note_retained(ctx, local, &m.message);
    sqlite3_free(m.topic);
    sqlite3_free(m.headers);
    sqlite3_free(m.coalesce);
    return err < 0 ? err : result;
}

int outgoing_store(
    struct forward_context *ctx, const struct route *r, const struct arrival *a)
{
    const struct postbag_frame *f = &a->frame;
    const struct retained local = {r, f->topic, f};
    struct mapping to;
    enum match match = routes_map(&ctx->routes, r, LOCAL, f->topic, &to);

    if (match == MATCH_NONE)
        return DROPPED_UNMATCHED;
    if (match == MATCH_EXCLUDED)
        return STORED_NOTHING;
    if (incoming_has_mark(&ctx->store, f))
        return f->retain ? retained_note(ctx, &local, (struct carrier){0})
                         : STORED_NOTHING;
    int must_cross = a->is_replay ? retained_must_cross(ctx, &local, NULL) : 1;
    if (must_cross != 1)
        return must_cross;
    return is_own_output(&ctx->store, r, f) ? DROPPED_OWN_OUTPUT
                                            : queue(ctx, &local, a, &to);
}
