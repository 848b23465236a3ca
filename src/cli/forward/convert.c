/* SPDX-License-Identifier: MIT */
/* See convert.h. */
#include "forward/convert.h"

#include <string.h>
#include <strings.h>

/* Marks a message that has its own id, and thus no `sequence` of ours.  The
 * value is the start of the stream id. */
#define VIA "postbagvia"
enum { VIA_DIGITS = 12, PAYLOAD_MAX = 16777216 };

static int starts_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static int is_our_mark(
    const struct converter *c, const struct postbag_property *p)
{
    return (strcmp(p->name, "sequence") == 0 || strcmp(p->name, VIA) == 0) &&
           strncmp(p->value, c->stream, VIA_DIGITS) == 0;
}

/* Questions and answers have no envelope, and so no mark. */
static int is_about_receipts(const char *receipt_topic, const char *topic)
{
    if (receipt_topic == NULL || !starts_with(topic, receipt_topic))
        return 0;
    topic += strlen(receipt_topic);
    return strcmp(topic, "/ask") == 0 || strcmp(topic, "/answer") == 0;
}

int convert_is_loop(const struct converter *c, const struct postbag_frame *f)
{
    const char *health = c->engine->health_topic;
    const char *prefix = c->keys->prefix;

    for (size_t i = 0; i < f->property_count; i++)
        if (is_our_mark(c, &f->properties[i]))
            return 1;
    if (health != NULL && strcmp(f->topic, health) == 0)
        return 1;
    if (is_about_receipts(c->engine->receipt_topic, f->topic))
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

static void append_escaped(sqlite3_str *json, const char *text)
{
    for (; *text != '\0'; text++) {
        if ((unsigned char)*text < ' ')
            sqlite3_str_appendf(json, "\\u%04x", *text);
        else if (*text == '"' || *text == '\\')
            sqlite3_str_appendf(json, "\\%c", *text);
        else
            sqlite3_str_appendchar(json, 1, *text);
    }
}

static void append_properties(sqlite3_str *json, const struct postbag_frame *f)
{
    for (size_t i = 0; i < f->property_count; i++) {
        sqlite3_str_appendf(json, ",\"%d:", (int)i + 1);
        append_escaped(json, f->properties[i].name);
        sqlite3_str_appendall(json, "\":\"");
        append_escaped(json, f->properties[i].value);
        sqlite3_str_appendall(json, "\"");
    }
    if (f->response_topic != NULL) {
        sqlite3_str_appendall(json, ",\"response_topic\":\"");
        append_escaped(json, f->response_topic);
        sqlite3_str_appendall(json, "\"");
    }
    if (f->correlation_len > 0) {
        sqlite3_str_appendall(json, ",\"correlation_data_hex\":\"");
        for (size_t i = 0; i < f->correlation_len; i++)
            sqlite3_str_appendf(
                json, "%02x", ((const unsigned char *)f->correlation)[i]);
        sqlite3_str_appendall(json, "\"");
    }
}

static char *make_headers(
    const struct converter *c, const struct postbag_frame *f, int has_id)
{
    const char *envelope = c->engine->envelope;
    sqlite3_str *json = sqlite3_str_new(NULL);

    sqlite3_str_appendf(
        json, "{\"postbag.forwarded\":\"%s\"", has_id ? "own id" : "no id");
    append_properties(json, f);
    if (has_id && (envelope == NULL || strcmp(envelope, "raw") != 0))
        sqlite3_str_appendf(
            json, ",\"0:" VIA "\":\"%.*s\"", VIA_DIGITS, c->stream);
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

int convert(const struct converter *c, const struct postbag_frame *f,
    struct converted *out)
{
    const struct forward_keys *keys = c->keys;
    struct postbag_message *m = &out->message;

    *m = (struct postbag_message){
        .struct_size = sizeof(*m),
        .payload = f->payload,
        .payload_len = f->payload_len,
        .content_type = f->content_type,
        .ttl_ms = ttl_ms(keys->ttl_ms, f->expiry_s),
        .priority = keys->priority,
        .retain = f->retain,
        .is_text = f->is_text,
    };
    out->topic = sqlite3_mprintf(
        "%s%s", keys->prefix != NULL ? keys->prefix : "", f->topic);
    out->headers = make_headers(c, f, has_own_id(c->db, f, out));
    m->topic = out->topic;
    m->key = keys->topic_as_key ? out->topic : NULL;
    m->headers = out->headers;
    return out->topic != NULL && out->headers != NULL ? POSTBAG_OK
                                                      : POSTBAG_ENOMEM;
}

void converted_free(struct converted *m)
{
    sqlite3_free(m->topic);
    sqlite3_free(m->headers);
}
