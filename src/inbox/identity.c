/* SPDX-License-Identifier: MIT */
/* The names that a frame gives itself, in fixed room, and hashes of it. */
#include "inbox/identity.h"

#include <string.h>

#include "base/error.h"
#include "base/utf8.h"

/* SQLite cuts a text at its NUL, so that two ids might become one.  What stands
 * in the JSON is in an array of it: is a \u0000 there that is an escape? */
#define HAS_NO_NUL(path) \
    "instr(replace(json_extract(?1, " path ", " path "), '\\\\', '')," \
    " '\\u0000') = 0"

#define ID_HAS_NO_NUL HAS_NO_NUL("?2")
#define SOURCE_HAS_NO_NUL HAS_NO_NUL("'$.source'")

/* SQLite rounds an integer beyond 64 bits, but not in an array of it. */
#define ID_TWICE "json_extract(?1, ?2, ?2)"
#define ID_DIGITS "substr(" ID_TWICE ", 2, instr(" ID_TWICE ", ',') - 2)"

/* The id, the source, and the id's JSON type.  No row if it is not JSON. */
static const char json_sql[] =
    "SELECT CASE json_type(?1, ?2)"
    "  WHEN 'text' THEN iif(" ID_HAS_NO_NUL ", json_extract(?1, ?2), NULL)"
    "  WHEN 'integer' THEN iif(typeof(json_extract(?1, ?2)) = 'real',"
    "   " ID_DIGITS ", CAST(json_extract(?1, ?2) AS TEXT)) END,"
    " CASE WHEN json_type(?1, '$.source') = 'text' AND " SOURCE_HAS_NO_NUL
    "  THEN json_extract(?1, '$.source') END,"
    " json_type(?1, ?2) WHERE json_valid(?1)";

int postbag__identity_check_options(
    const char *identity, const char *no_identity, struct postbag_fault *why)
{
    struct places places;
    enum nameless nameless;
    int err = postbag__places_read(&places, identity, why);

    return err == POSTBAG_OK
               ? postbag__nameless_read(&nameless, no_identity, why)
               : err;
}

int postbag__identifier_open(struct identifier *i, struct db *db,
    const struct postbag_port *port, const char *places, const char *nameless)
{
    int err = postbag__places_read(&i->places, places, &db->fault);

    i->port = port;
    if (err == POSTBAG_OK)
        err = postbag__nameless_read(&i->nameless, nameless, &db->fault);
    if (err == POSTBAG_OK)
        err = postbag__event_open(&i->event, db);
    return err == POSTBAG_OK ? postbag__prepare(db, &i->json, json_sql) : err;
}

void postbag__identifier_close(struct identifier *i)
{
    postbag__finalize(&i->json);
    postbag__event_close(&i->event);
}

static size_t length(const char *text)
{
    return text == NULL ? 0 : strlen(text);
}

/* ---- keep a name in its room ------------------------------------------- */

void postbag__identity_name(
    struct identity *to, const void *bytes, size_t len, int is_text)
{
    to->found = 1;
    if (len > IDENTITY_MAX) {
        postbag__sha256(bytes, len, to->id);
        to->id_len = SHA256_BYTES;
        to->id_is_text = 0;
        return;
    }
    memcpy(to->id, bytes, len);
    to->id_len = len;
    to->id_is_text = is_text && postbag__utf8_is_valid(bytes, len);
}

static void set_source(struct identity *to, const char *text, size_t len)
{
    static const char digits[] = "0123456789abcdef";
    uint8_t sum[SHA256_BYTES];

    if (len <= IDENTITY_MAX && memchr(text, '\0', len) == NULL) {
        memcpy(to->source, text, len);
        to->source[len] = '\0';
        return;
    }
    postbag__sha256(text, len, sum);
    for (size_t i = 0; i < SHA256_BYTES; i++) {
        to->source[2 * i] = digits[sum[i] >> 4];
        to->source[2 * i + 1] = digits[sum[i] & 15];
    }
    to->source[2 * sizeof(sum)] = '\0';
}

/* ---- where names may stand --------------------------------------------- */

static void look_at_property(
    const struct postbag_frame *f, struct identity *out)
{
    const char *id = postbag__frame_property(f, "id");

    if (length(id) > 0)
        postbag__identity_name(out, id, strlen(id), 1);
}

static void look_at_topic(
    const struct postbag_frame *f, const struct place *at, struct identity *out)
{
    size_t len;
    const char *id = postbag__topic_segment(f->topic, at->segment, &len);

    if (len > 0)
        postbag__identity_name(out, id, len, 1);
}

static const char no_source[] = "no id: the event has no source";

/* With a byte order mark, or beginning with a brace; in either byte order. */
static int is_utf16(const struct postbag_frame *f)
{
    static const char starts[][2] = {
        {'\xff', '\xfe'}, {'\xfe', '\xff'}, {'{', '\0'}, {'\0', '{'}};

    for (size_t i = 0; i < sizeof(starts) / sizeof(starts[0]); i++)
        if (f->payload_len >= 2 && memcmp(f->payload, starts[i], 2) == 0)
            return 1;
    return 0;
}

/* Encoded twice, or with the quotes of a shell left on. */
static int is_quoted_json(const struct postbag_frame *f)
{
    const char *p = f->payload;

    return f->payload_len >= 2 && (p[0] == '"' || p[0] == '\'') && p[1] == '{';
}

/* An event must have a source; of other payloads it is one more name. */
static void take_member(struct stmt *s, int is_event, struct identity *out)
{
    size_t id_len;
    size_t source_len;
    const char *id = postbag__col_bytes(s, 0, &id_len);
    const char *source = postbag__col_bytes(s, 1, &source_len);

    if (id_len == 0) {
        if (strcmp(postbag__col_string(s, 2), "text") == 0)
            out->missing = "no id: it is empty, or has a NUL character";
        else if (!postbag__col_is_null(s, 2))
            out->missing = "no id: it is neither a string nor an integer";
        return;
    }
    if (is_event && source_len == 0) {
        out->missing = no_source;
        return;
    }
    postbag__identity_name(out, id, id_len, 1);
    if (source_len > 0)
        set_source(out, source, source_len);
}

static int look_at_payload(struct identifier *i, const struct postbag_frame *f,
    const struct place *at, struct identity *out)
{
    int is_event = at->kind == PLACE_CLOUDEVENTS;
    size_t len;
    const char *json = postbag__frame_json(f, &len);
    int err;

    if (is_utf16(f)) {
        out->missing = "no id: the payload is UTF-16, not UTF-8";
        return POSTBAG_OK;
    }
    if (json == NULL) {
        if (is_quoted_json(f))
            out->missing = "no id: the payload is JSON within quotes";
        return POSTBAG_OK;
    }
    postbag__bind_text_n(&i->json, 1, json, len);
    if (is_event)
        postbag__bind_text(&i->json, 2, "$.id");
    else
        postbag__bind_text_n(&i->json, 2, at->path, at->path_len);
    err = postbag__row(&i->json);
    if (err == 1) {
        take_member(&i->json, is_event, out);
        err = POSTBAG_OK;
    } else {
        out->missing = "no id: the payload is not JSON";
    }
    postbag__reset(&i->json);
    /* forget the pointer to the caller's payload */
    postbag__bind_null(&i->json, 1);
    return err;
}

/* CloudEvents, MQTT binding: attributes are properties (binary mode), or
 * members of the payload (structured mode). */
static int look_at_event(struct identifier *i, const struct postbag_frame *f,
    const struct place *at, struct identity *out)
{
    if (postbag__frame_is_structured(f))
        return look_at_payload(i, f, at, out);
    if (out->source[0] != '\0')
        look_at_property(f, out);
    else if (postbag__frame_property(f, "id") != NULL)
        out->missing = no_source;
    return POSTBAG_OK;
}

static int look_at(struct identifier *i, const struct postbag_frame *f,
    const struct place *at, struct identity *out)
{
    switch (at->kind) {
    case PLACE_CLOUDEVENTS:
        return look_at_event(i, f, at, out);
    case PLACE_JSON:
        return look_at_payload(i, f, at, out);
    case PLACE_PROPERTY:
        look_at_property(f, out);
        break;
    case PLACE_CORRELATION:
        if (f->correlation_len > 0)
            postbag__identity_name(out, f->correlation, f->correlation_len, 0);
        break;
    case PLACE_TOPIC:
        look_at_topic(f, at, out);
        break;
    }
    return POSTBAG_OK;
}

/* ---- hashes ------------------------------------------------------------ */

static void add_text(struct sha256 *h, const char *text)
{
    postbag__sha256_field(h, text, length(text));
}

/* Of the frame last identified; `stable` stands in for its payload. */
static void hash_content(const struct identifier *i, const char *topic,
    const char *stable, uint8_t out[SHA256_BYTES])
{
    const struct postbag_frame *f = &i->event.frame;
    struct sha256 h;

    postbag__sha256_begin(&h);
    add_text(&h, topic);
    if (stable != NULL)
        add_text(&h, stable);
    else
        postbag__sha256_field(&h, f->payload, f->payload_len);
    add_text(&h, f->content_type);
    if (i->requester != NULL)
        add_text(&h, i->requester);
    postbag__sha256_end(&h, out);
}

int postbag__identity_matches(const struct identifier *i, const char *topic,
    const uint8_t hash[SHA256_BYTES])
{
    uint8_t content[SHA256_BYTES];
    uint8_t stable[SHA256_BYTES];

    hash_content(i, topic, NULL, content);
    hash_content(i, topic, i->event.stable, stable);
    return memcmp(hash, content, SHA256_BYTES) == 0 ||
           memcmp(hash, stable, SHA256_BYTES) == 0;
}

static void name_by_content(const struct postbag_frame *f, struct identity *out)
{
    struct sha256 h;

    postbag__sha256_begin(&h);
    add_text(&h, f->topic);
    postbag__sha256_field(&h, f->payload, f->payload_len);
    postbag__sha256_end(&h, out->id);
    out->id_len = SHA256_BYTES;
}

/* Nobody has this name: each delivery is a command of its own. */
static int name_by_chance(struct identifier *i, struct identity *out)
{
    enum { CHANCE_BYTES = 16 };
    const struct postbag_port *port = i->port;
    int err = port->random(port->ctx, out->id, CHANCE_BYTES);

    if (err != POSTBAG_OK)
        return postbag__fail(
            &i->json.db->fault, err, "no random bytes to name a command by");
    out->id_len = CHANCE_BYTES;
    out->is_random = 1;
    out->found = 1;
    return POSTBAG_OK;
}

static int name_nameless(
    struct identifier *i, const struct postbag_frame *f, struct identity *out)
{
    if (i->nameless == NAMELESS_UNPROTECTED)
        return name_by_chance(i, out);
    name_by_content(f, out);
    out->found = i->nameless == NAMELESS_HASH;
    return POSTBAG_OK;
}

static int look_everywhere(
    struct identifier *i, const struct postbag_frame *f, struct identity *out)
{
    const char *source = postbag__frame_property(f, "source");
    int err = POSTBAG_OK;

    if (source != NULL)
        set_source(out, source, strlen(source));
    for (size_t n = 0; n < i->places.count && err == POSTBAG_OK && !out->found;
         n++) {
        err = look_at(i, f, &i->places.list[n], out);
        if (out->found && i->places.list[n].kind == PLACE_CORRELATION)
            i->requester = f->response_topic == NULL ? "" : f->response_topic;
    }
    return err;
}

/* If that finds no id either, the source stays that of the frame itself. */
static int look_at_attributes(struct identifier *i, struct identity *out)
{
    struct identity other = *out;
    int err = look_everywhere(i, &i->event.frame, &other);

    out->missing = other.missing;
    if (other.found)
        *out = other;
    return err;
}

int postbag__identify(
    struct identifier *i, const struct postbag_frame *f, struct identity *out)
{
    int err = postbag__event_read(&i->event, f, i->max_payload);

    memset(out, 0, sizeof(*out));
    out->missing = "no id";
    i->requester = NULL;
    if (err == POSTBAG_OK)
        err = look_everywhere(i, f, out);
    if (err == POSTBAG_OK && !out->found && i->event.stable != NULL)
        err = look_at_attributes(i, out);
    if (err != POSTBAG_OK)
        return err;
    hash_content(i, f->topic, NULL, out->content);
    if (out->found && i->event.stable != NULL)
        hash_content(i, f->topic, i->event.stable, out->stable);
    else
        memcpy(out->stable, out->content, SHA256_BYTES);
    return out->found ? POSTBAG_OK : name_nameless(i, f, out);
}

void postbag__identity_derive(const struct identity *from, struct identity *out)
{
    struct sha256 h;

    *out = *from;
    postbag__sha256_begin(&h);
    postbag__sha256_field(&h, from->id, from->id_len);
    postbag__sha256_field(&h, from->content, sizeof(from->content));
    postbag__sha256_end(&h, out->id);
    out->id_len = SHA256_BYTES;
    out->id_is_text = 0;
    memcpy(out->stable, from->content, SHA256_BYTES);
}
