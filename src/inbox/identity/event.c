/* SPDX-License-Identifier: MIT */
/* See event.h. */
#include "inbox/identity/event.h"

#include <string.h>
#include <strings.h>

#include "base/error.h"
#include "base/hex.h"
#include "base/mem.h"
#include "inbox/identity/identity.h"

enum { SHORT_MEMBER_BYTES = 2048, SHORT_EVENT_BYTES = 8192 };

void postbag__event_clear(struct event *e)
{
    postbag__free(e->properties);
    postbag__free(e->correlation);
    postbag__arena_free(&e->text);
    e->properties = NULL;
    e->correlation = NULL;
    e->stable = NULL;
}

int postbag__frame_is_structured(const struct postbag_frame *f)
{
    static const char type[] = "application/cloudevents+json";

    return f->content_type != NULL &&
           strncasecmp(f->content_type, type, sizeof(type) - 1) == 0;
}

const char *postbag__frame_property(
    const struct postbag_frame *f, const char *name)
{
    for (size_t i = 0; i < f->property_count; i++)
        if (strcmp(f->properties[i].name, name) == 0)
            return f->properties[i].value;
    return NULL;
}

/* If the text starts with a byte order mark, a blank or a control character,
 * returns the length of that character.  Otherwise returns 0. */
static size_t padding(const char *text, size_t len)
{
    if (len >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0)
        return 3;
    return len > 0 && (unsigned char)text[0] <= ' ';
}

const char *postbag__frame_json(const struct postbag_frame *f, size_t *len)
{
    const char *text = f->payload;
    size_t left = f->payload_len == 0 ? 0 : strnlen(text, f->payload_len);
    size_t skip;

    while ((skip = padding(text, left)) > 0) {
        text += skip;
        left -= skip;
    }
    while (left > 0 && (unsigned char)text[left - 1] <= ' ')
        left--;
    *len = left;
    return left > 0 && (text[0] == '{' || text[0] == '[') ? text : NULL;
}

static int no_memory(struct event *e)
{
    return postbag__fail(&e->db->fault, POSTBAG_ENOMEM,
        "no memory for the attributes of a command");
}

/* Is the text in this column valid in an MQTT user property? */
static int is_property_text(struct stmt *s, int col)
{
    size_t len;
    const char *text = postbag__col_bytes(s, col, &len);

    return postbag_is_mqtt_text(text, len);
}

static void add_column(struct event *e, struct stmt *s, int col)
{
    const char *text = postbag__col_string(s, col);

    (void)postbag__arena_add(&e->text, text, strlen(text));
}

/* Adds the event's JSON to e->text, without the attributes that may change between
 * deliveries.  Returns 1 on success, 0 if the JSON is not a CloudEvent, or an
 * error.
 *
 * json_type raises an error for invalid JSON, so the query's CASE calls it only
 * after json_valid. */
static int copy_stable_form(struct event *e, const char *json, size_t len)
{
    struct stmt s;
    int found = SQL_SELECT(e->db, &s,
        "SELECT json_remove(?1, '$.time', '$.timequality', '$.expirytime',"
        " '$.sequence', '$.replay', '$.traceparent', '$.tracestate',"
        " '$.correlationid', '$.causationid', '$.responsetopic',"
        " '$.correlationdata', '$.correlationdatahex')"
        " WHERE CASE WHEN (?2 OR instr(?1, 'specversion')) AND json_valid(?1)"
        " THEN json_type(?1) = 'object'"
        "  AND (?2 OR json_type(?1, '$.specversion') IN ('text', 'real')) END",
        SQL_TEXT_N(json, len),
        SQL_INT(postbag__frame_is_structured(&e->frame)));

    if (found == 1)
        add_column(e, &s, 0);
    postbag__finish(&s);
    return found;
}

/* Fills e->text with consecutive strings: the result of copy_stable_form, then
 * the name and value of each JSON member.  e->text stays empty if the JSON is not
 * a CloudEvent. */
static int copy_members(
    struct event *e, const char *json, size_t len, size_t *count)
{
    struct stmt s;
    int err = copy_stable_form(e, json, len);

    if (err != 1)
        return err;
    /* Read the JSON members, which will become MQTT user properties.  Leave out two
     * kinds of member, whose values SQLite would alter:
     * - SQLite would cut a string short at a NUL.  To detect such a string, the
     *   query replaces each NUL by \u0001.  is_property_text rejects that control
     *   character, so the loop below skips the member.
     * - SQLite might round a numeric id.  So the query omits an id that SQLite
     *   reads as a floating-point number. */
    err = SQL_SELECT(e->db, &s,
        "SELECT key, iif(type IN ('true', 'false'), type, CAST(value AS TEXT))"
        " FROM json_each("
        "  replace(replace(?1, '\\\\', '\\u005c'), '\\u0000', '\\u0001'))"
        " WHERE type NOT IN ('null', 'object', 'array')"
        " AND key NOT IN ('data', 'data_base64')"
        " AND (key <> 'id' OR type = typeof(value) AND type <> 'real')"
        " AND (NOT ?2 OR length(value) <= 1024 AND key IN ('id', 'source',"
        "  'responsetopic', 'correlationdata', 'correlationdatahex'))"
        " LIMIT iif(?2, 5, -1)",
        SQL_TEXT_N(json, len), SQL_INT(e->is_oversized));
    for (; err == 1; err = postbag__row(&s)) {
        if (!is_property_text(&s, 0) || !is_property_text(&s, 1))
            continue;
        add_column(e, &s, 0);
        add_column(e, &s, 1);
        ++*count;
    }
    postbag__finish(&s);
    return err == POSTBAG_OK && e->text.err != POSTBAG_OK ? no_memory(e) : err;
}

/* Like copy_members, but leaves out the long members first.  SQLite would need up to 20
 * times their size to parse them. */
static int copy_short_members(
    struct event *e, const char *json, size_t len, size_t *count)
{
    char copy[SHORT_EVENT_BYTES];
    size_t used = 0;
    int depth = 1;
    int in_string = 0;

    /* Each member is copied with the brace or comma before it, which is at `start`. */
    for (size_t i = 1, start = 0; i < len && depth > 0; i++) {
        char c = json[i];

        i += c == '\\';
        in_string ^= c == '"';
        if (!in_string)
            depth += (c == '{' || c == '[') - (c == '}' || c == ']');
        if (depth == 0 || (depth == 1 && c == ',' && !in_string)) {
            size_t n = i - start;

            if (n <= SHORT_MEMBER_BYTES && used + n < SHORT_EVENT_BYTES) {
                memcpy(copy + used, json + start, n);
                used += n;
            }
            start = i;
        }
    }
    copy[0] = json[0];
    copy[used] = '}';
    return copy_members(e, copy, used + 1, count);
}

/* Adds the members of a structured CloudEvent to e->frame as user properties.  An
 * existing property takes precedence over a member of the same name. */
static int read_members(struct event *e, const struct postbag_frame *f)
{
    size_t len;
    size_t count = 0;
    const char *text = postbag__frame_json(f, &len);
    int err = text == NULL      ? POSTBAG_OK
              : e->is_oversized ? copy_short_members(e, text, len, &count)
                                : copy_members(e, text, len, &count);

    if (err != POSTBAG_OK || count == 0)
        return err;
    e->properties =
        postbag__alloc((f->property_count + count) * sizeof(*e->properties));
    if (e->properties == NULL)
        return no_memory(e);
    for (size_t i = 0; i < f->property_count; i++)
        e->properties[i] = f->properties[i];
    e->frame.properties = e->properties;
    e->stable = e->is_oversized ? NULL : postbag__arena_at(&e->text, 0);
    for (text = postbag__arena_at(&e->text, 0); count > 0; count--) {
        struct postbag_property member;

        member.name = text + strlen(text) + 1;
        member.value = member.name + strlen(member.name) + 1;
        text = member.value;
        if (postbag__frame_property(f, member.name) == NULL)
            e->properties[e->frame.property_count++] = member;
    }
    return POSTBAG_OK;
}

static int read_correlation(struct event *e)
{
    struct postbag_frame *f = &e->frame;
    const char *text = postbag__frame_property(f, "correlationdata");
    const char *hex = postbag__frame_property(f, "correlationdatahex");
    size_t digits = hex == NULL ? 0 : strspn(hex, "0123456789abcdefABCDEF");

    if (text != NULL) {
        f->correlation = text;
        f->correlation_len = strlen(text);
        return POSTBAG_OK;
    }
    if (digits == 0 || digits % 2 != 0 || hex[digits] != '\0')
        return POSTBAG_OK;
    e->correlation = postbag__alloc(digits / 2);
    if (e->correlation == NULL)
        return no_memory(e);
    (void)postbag__hex_decode(e->correlation, hex, digits / 2);
    f->correlation = e->correlation;
    f->correlation_len = digits / 2;
    return POSTBAG_OK;
}

static void read_response_topic(struct postbag_frame *f)
{
    const char *topic = postbag__frame_property(f, "responsetopic");

    if (topic != NULL && topic[0] != '\0' && strpbrk(topic, "+#") == NULL)
        f->response_topic = topic;
}

/* Could the payload be a structured CloudEvent, that is, JSON that holds the
 * event's attributes?
 *
 * Any payload could be one, except in a frame that uses CloudEvents' binary mode.
 * Such a frame has a user property named specversion, and its content type does not
 * declare a structured event.  Its payload is only data, even if the payload looks
 * like an event. */
static int may_be_structured(const struct postbag_frame *f)
{
    return postbag__frame_is_structured(f) ||
           postbag__frame_property(f, "specversion") == NULL;
}

int postbag__event_read(
    struct event *e, const struct postbag_frame *f, size_t max_payload)
{
    postbag__event_clear(e);
    e->frame = *f;
    e->is_oversized = max_payload != 0 && f->payload_len > max_payload;
    int err = may_be_structured(f) ? read_members(e, f) : POSTBAG_OK;
    if (f->response_topic == NULL)
        read_response_topic(&e->frame);
    return err == POSTBAG_OK && f->correlation_len == 0 ? read_correlation(e)
                                                        : err;
}
