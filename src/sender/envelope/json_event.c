/* SPDX-License-Identifier: MIT */
/*
 * Builds the JSON event for a message; see json_event.h.
 *
 * The message's headers become attributes of the event.  An attribute's name may
 * contain only a-z and 0-9, and a few attributes must have a value of a certain
 * type.  A header that breaks these rules keeps its value and gets a new name.
 *
 * The new name is the first of these that is valid and unused.  The examples are
 * for a header named "Door-Id".
 * - The old name's letters and digits, in lower case: "doorid".
 * - The same with an "x" in front: "xdoorid".
 * - The same with an "x" in front and a number appended: "xdoorid2".
 */
#include "sender/envelope/json_event.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/base64.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "schema/fragments.h"

#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"

/* An SQL expression that gives a header's value as JSON, for a row of json_each.
 * The only numbers that CloudEvents allows are 32-bit integers, so any other number
 * becomes a string. */
#define HEADER_AS_JSON \
    "iif(type IN ('true', 'false')" \
    " OR type = 'integer' AND value BETWEEN -2147483648 AND 2147483647," \
    " " HEADER_AS_TEXT ", json_quote(CAST(value AS TEXT) || ''))"

/* Columns of select_headers. */
enum { COL_NAME, COL_TEXT, COL_IS_RESERVED, COL_JSON };

/* The attribute names that the event already uses, as a hash set with linear
 * probing.  A header that is not valid as an attribute must be renamed (see the top
 * of this file).  The set shows whether a new name is still free. */
struct names {
    struct arena text;
    /* Each slot is 1 + a name's offset in `text`, or 0 if it is free. */
    size_t *slots;
    size_t size;
    /* The last number that was appended to a name to make it unique. */
    unsigned long number;
};

/* ---- valid attribute names ---- */

static int is_absolute_uri(const char *text)
{
    return strspn(text, LOWER UPPER) > 0 &&
           text[strspn(text, LOWER UPPER DIGITS "+-.")] == ':' &&
           strpbrk(text, " \"<>\\^`{|}") == NULL;
}

static int fits_type(const char *name, const char *value)
{
    if (strcmp(name, "time") == 0 || strcmp(name, "expirytime") == 0)
        return postbag__rfc3339_is_valid(value);
    if (strcmp(name, "dataschema") == 0)
        return is_absolute_uri(value);
    return strcmp(name, "subject") != 0 || value[0] != '\0';
}

static int keeps_name(struct stmt *header)
{
    const char *name = postbag__col_string(header, COL_NAME);

    if (strcmp(name, "response_topic") == 0 ||
        strcmp(name, "correlation_data") == 0 ||
        strcmp(name, "correlation_data_hex") == 0)
        /* These three names are allowed, because postbag__json_event_build turns
         * them into valid attribute names. */
        return 1;
    return name[0] != '\0' && name[strspn(name, LOWER DIGITS)] == '\0' &&
           postbag__col_i64(header, COL_IS_RESERVED) == 0 &&
           fits_type(name, postbag__col_string(header, COL_TEXT));
}

/* Does Postbag give this attribute name a meaning?  A renamed header must not
 * get such a name. */
static int is_ours(const char *name)
{
    static const char names[] = POSTBAG__RESERVED_HEADERS
        ",'" SEQUENCE_AFTER
        "','time','timequality','expirytime','baggage','responsetopic',"
        "'correlationdata','correlationdatahex'";
    char quoted[32];

    return strlen(name) + 3 <= sizeof(quoted) &&
           snprintf(quoted, sizeof(quoted), "'%s'", name) > 0 &&
           strstr(names, quoted) != NULL;
}

/* ---- the set of names ---- */

/* Adds the name at this offset of n->text to the set.  Returns 1 if it was
 * new. */
static int take(struct names *n, size_t offset)
{
    const char *name = n->text.bytes + offset;
    size_t i = hash_short(name);

    for (i %= n->size; n->slots[i] != 0; i = (i + 1) % n->size)
        if (strcmp(n->text.bytes + n->slots[i] - 1, name) == 0)
            return 0;
    n->slots[i] = offset + 1;
    return 1;
}

static void append(struct arena *a, const char *text)
{
    postbag__arena_append(a, text, strlen(text));
}

static size_t spell(struct names *n, const char *name, unsigned attempt)
{
    ptrdiff_t at = postbag__arena_add(&n->text, "x", attempt > 0);
    char number[24];

    for (; *name != '\0'; name++) {
        /* Setting bit 0x20 turns a letter into lower case, and leaves a digit
         * unchanged. */
        char lower = (char)(*name | 0x20);

        if (strchr(LOWER UPPER DIGITS, *name) != NULL)
            postbag__arena_append(&n->text, &lower, 1);
    }
    if (attempt > 1) {
        (void)snprintf(number, sizeof(number), "%lu", ++n->number);
        append(&n->text, number);
    }
    return (size_t)at;
}

/* Returns a valid, unused attribute name for the header, or NULL if memory runs
 * out. */
static const char *new_name(struct names *n, struct stmt *header)
{
    for (unsigned attempt = 0;; attempt++) {
        size_t at = spell(n, postbag__col_string(header, COL_NAME), attempt);
        const char *name;

        if (n->text.err != POSTBAG_OK)
            return NULL;
        name = n->text.bytes + at;
        if (name[0] != '\0' && !is_ours(name) &&
            fits_type(name, postbag__col_string(header, COL_TEXT)) &&
            take(n, at))
            return name;
    }
}

/* ---- renaming the headers ---- */

static int select_headers(struct db *db, struct stmt *s, const char *headers)
{
    return SQL_SELECT(db, s,
        "SELECT key, " HEADER_AS_TEXT ", key IN (" POSTBAG__RESERVED_HEADERS
        ", '" SEQUENCE_AFTER "'), " HEADER_AS_JSON
        " FROM json_each(postbag_json(?1)) WHERE " HEADER_IS_SENT,
        SQL_TEXT(headers));
}

/* Returns the number of headers if any of them needs a new name, 0 if none does,
 * or an error. */
static int count_if_invalid(struct db *db, const char *headers)
{
    struct stmt s;
    int count = 0;
    int all_keep = 1;
    int err = select_headers(db, &s, headers);

    for (; err == 1; err = postbag__row(&s)) {
        const char *name = postbag__col_string(&s, COL_NAME);

        if (!postbag__utf8_is_valid(name, strlen(name))) {
            err = postbag__fail(&db->fault, POSTBAG_EINVAL,
                "malformed: a header's name is not UTF-8");
            break;
        }
        all_keep &= keeps_name(&s);
        count++;
    }
    postbag__finish(&s);
    return err != POSTBAG_OK || all_keep ? err : count;
}

static int take_valid_names(struct names *n, struct db *db, const char *headers)
{
    struct stmt s;
    int err = select_headers(db, &s, headers);

    for (; err == 1; err = postbag__row(&s)) {
        const char *name = postbag__col_string(&s, COL_NAME);
        ptrdiff_t at = keeps_name(&s)
                           ? postbag__arena_add(&n->text, name, strlen(name))
                           : ARENA_NONE;

        if (at != ARENA_NONE)
            (void)take(n, (size_t)at);
    }
    postbag__finish(&s);
    return err == POSTBAG_OK ? n->text.err : err;
}

static int write_members(
    struct names *n, struct db *db, const char *headers, struct arena *out)
{
    const char *opening = "{\"";
    struct stmt s;
    int err = select_headers(db, &s, headers);

    for (; err == 1; err = postbag__row(&s)) {
        const char *name =
            keeps_name(&s) ? postbag__col_text(&s, COL_NAME) : new_name(n, &s);
        const char *json = postbag__col_text(&s, COL_JSON);

        if (name == NULL || json == NULL) {
            err = POSTBAG_ENOMEM;
            break;
        }
        append(out, opening);
        append(out, name);
        append(out, "\":");
        append(out, json);
        opening = ",\"";
    }
    postbag__finish(&s);
    if (err != POSTBAG_OK)
        return err;
    append(out, "}");
    return out->err;
}

/* Sets *out to `headers` if all names are valid, and otherwise to a copy with
 * new names.  Returns EINVAL if a name is not UTF-8. */
static int rename_headers(
    const struct json_event *j, const char *headers, const char **out)
{
    struct names n = {.number = 1};
    int count = headers == NULL ? 0 : count_if_invalid(j->db, headers);
    int err;

    *out = headers;
    if (count <= 0)
        return count;
    n.size = 2 * (size_t)count + 1;
    n.slots = postbag__alloc(n.size * sizeof(*n.slots));
    postbag__arena_reset(j->renamed);
    err =
        n.slots == NULL ? POSTBAG_ENOMEM : take_valid_names(&n, j->db, headers);
    if (err == POSTBAG_OK)
        err = write_members(&n, j->db, headers, j->renamed);
    *out = j->renamed->bytes;
    postbag__free(n.slots);
    postbag__arena_free(&n.text);
    return err == POSTBAG_ENOMEM
               ? postbag__fail(&j->db->fault, err, "no memory for a header")
               : err;
}

/* ---- the payload ---- */

/* How the payload is stored in the object: JSON as JSON (without whitespace),
 * text as text, anything else as base64. */
enum data_form { DATA_NONE, DATA_JSON, DATA_TEXT, DATA_BASE64 };

struct data {
    int form; /* an enum data_form */
    const void *bytes;
    size_t len;
};

/* Is this a JSON content type, such as "application/json; charset=utf-8",
 * "text/json" or "application/x+json"? */
static int names_json(const char *content_type)
{
    size_t len = strcspn(content_type, ";");
    const char *end;

    while (len > 0 && content_type[len - 1] == ' ')
        len--;
    if (len < 5)
        return 0;
    end = content_type + len - 5;
    return strncasecmp(end, "/json", 5) == 0 ||
           strncasecmp(end, "+json", 5) == 0;
}

static int is_json_space(char c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

/* Returns 1 if the payload begins or ends with whitespace, and is not an object or
 * array.  Such a payload, for example "\n1", is valid JSON only by chance.
 * Embedding it as JSON would lose the whitespace. */
static int is_padded_scalar(const char *text, size_t len)
{
    size_t i = 0;

    while (i + 1 < len && is_json_space(text[i]))
        i++;
    return (i > 0 || is_json_space(text[len - 1])) && text[i] != '{' &&
           text[i] != '[';
}

/* Chooses how the event carries the payload.  Returns an enum data_form or an
 * error.  A payload without a content type counts as JSON if it parses as JSON
 * (CloudEvents JSON format, section 3.1). */
static int find_form(struct db *db, const struct row *row)
{
    int valid;

    if (row->payload_len == 0)
        return DATA_NONE;
    if (!postbag__utf8_is_valid(row->payload, row->payload_len))
        return DATA_BASE64;
    if (row->content_type == NULL
            ? is_padded_scalar(row->payload, row->payload_len)
            : !names_json(row->content_type))
        return DATA_TEXT;
    valid = SQL_FIND(db, "SELECT 1 WHERE json_valid(?1)",
        SQL_TEXT_N(row->payload, row->payload_len));
    if (valid != 0)
        return valid < 0 ? valid : DATA_JSON;
    /* The payload is not valid JSON.  Without a content type, send it as text.
     * With a JSON content type, use base64, because the receiver would take text
     * for a JSON string and would not get the original bytes. */
    return row->content_type == NULL ? DATA_TEXT : DATA_BASE64;
}

/* Returns the event's datacontenttype, or NULL to omit it.  Data that is not
 * JSON needs one, so it gets a default.  An empty content type counts as
 * missing. */
static const char *content_type_of(const struct row *row, int form)
{
    if (row->content_type != NULL && row->content_type[0] != '\0')
        return row->content_type;
    if (form == DATA_TEXT)
        return "text/plain";
    return form == DATA_BASE64 ? "application/octet-stream" : NULL;
}

/* Returns a lower bound on the payload's size in the event.  For a JSON payload the
 * bound is 0, because removing its whitespace can shrink it by any amount. */
static size_t least_size(const struct row *row, int form)
{
    const unsigned char *text = row->payload;
    size_t size = row->payload_len;

    if (form == DATA_BASE64)
        return postbag__base64_length(size);
    if (form != DATA_TEXT)
        return 0;
    for (size_t i = 0; i < row->payload_len; i++) {
        if (text[i] < 0x20 || text[i] == '"' || text[i] == '\\')
            size += strchr("\b\f\n\r\t\"\\", text[i]) != NULL ? 1 : 5;
    }
    return size;
}

/* Fails if the encoded payload would exceed the profile's max_packet.  This is
 * checked before encoding, which can take six times the payload's size in
 * memory.  The finished packet is checked again in transmit.c. */
static int check_size(
    const struct json_event *j, const struct row *row, int form)
{
    uint32_t limit = j->profile->max_packet;
    size_t size = limit == 0 ? 0 : least_size(row, form);

    if (size <= limit)
        return POSTBAG_OK;
    return postbag__fail(&j->db->fault, POSTBAG_EINVAL,
        "profile %s: message of more than %zu bytes, max_packet is %lu",
        j->profile->name, size, (unsigned long)limit);
}

static int encode_data(
    const struct json_event *j, const struct row *row, struct data *out)
{
    int form = find_form(j->db, row);
    int err = form < 0 ? form : check_size(j, row, form);
    char *encoded;

    *out = (struct data){form, row->payload, row->payload_len};
    if (err != POSTBAG_OK || form != DATA_BASE64)
        return err;
    encoded = postbag__arena_at(j->text,
        postbag__arena_reserve(j->text, postbag__base64_length(out->len)));
    if (encoded == NULL)
        return POSTBAG_ENOMEM;
    postbag__base64(encoded, row->payload, row->payload_len);
    out->bytes = encoded;
    out->len = strlen(encoded);
    return POSTBAG_OK;
}

/* ---- the event ---- */

/* Returns the value of the attribute `expirytime`, or NULL to omit it.  The
 * attribute exists for MQTT 3.1.1, which has no expiry property.  It is omitted if
 * the time of the put is unknown because the clock was not set. */
static const char *expiry_of(
    const struct row *row, int64_t put_ms, char out[RFC3339_SIZE])
{
    if (row->ttl_ms <= 0 || put_ms == 0 || row->ttl_ms > INT64_MAX - put_ms)
        return NULL;
    postbag__rfc3339(put_ms + row->ttl_ms, out);
    return out;
}

/* Copies the finished event from the statement to j->text, and points out->payload
 * to the copy. */
static int take_event(
    const struct json_event *j, struct stmt *s, struct postbag_frame *out)
{
    size_t len = 0;
    const void *json = postbag__col_bytes(s, 0, &len);
    ptrdiff_t at;

    /* j->text may still hold the row's payload in base64.  That text can be
     * overwritten, because `json` contains its own copy. */
    postbag__arena_reset(j->text);
    at = postbag__arena_add(j->text, json, len);
    if (at == ARENA_NONE)
        return POSTBAG_ENOMEM;
    out->payload = postbag__arena_at(j->text, at);
    out->payload_len = len;
    /* One UTF-8 check of the finished event covers all its strings.  The check also
     * catches a lone surrogate that a header had as a JSON escape. */
    if (!postbag__utf8_is_valid(out->payload, len))
        return postbag__fail(&j->db->fault, POSTBAG_EINVAL,
            "malformed: key, type or headers are not UTF-8");
    return POSTBAG_OK;
}

/* Builds the event with one SQL statement.  Some notes on that statement:
 * - json_patch('{}', ...) removes the members that are null.
 * - Headers such as response_topic lose their underscores, since attribute names
 *   have only letters and digits.
 * - Headers are read with json_each, because a JSON path would miss some.  A path
 *   finds only the first of several members with the same name, and cannot find a
 *   name that contains an escape. */
int postbag__json_event_build(const struct json_event *j, const struct row *row,
    const struct attributes *a, struct postbag_frame *out)
{
    char expiry[RFC3339_SIZE];
    const char *headers;
    struct data data = {0};
    struct stmt s;
    int err = rename_headers(j, row->headers, &headers);

    if (err == POSTBAG_OK)
        err = encode_data(j, row, &data);
    if (err != POSTBAG_OK)
        return err;
    err = SQL_GET_ROW(j->db, &s,
        "SELECT CASE ?11 WHEN 0 THEN event"
        " WHEN 1 THEN json_set(event, '$.data', json(?12))"
        " WHEN 2 THEN json_set(event, '$.data', ?12)"
        " ELSE json_set(event, '$.data_base64', ?12) END"
        " FROM (SELECT json_patch("
        "  json_group_object(key, json(iif(key = 'subject', json_quote(text),"
        "   " HEADER_AS_JSON ")))"
        "   FILTER (WHERE key NOT IN ('baggage', 'response_topic',"
        "    'correlation_data', 'correlation_data_hex')),"
        "  json_patch('{}', json_object('specversion', '1.0', 'id', ?1,"
        "   'source', ?2, 'type', ?3,"
        "   'time', ifnull(max(iif(key = 'time', text, NULL)), ?4),"
        "   'timequality', iif(max(key IN ('time', 'timequality')),"
        "    NULL, ?14),"
        "   'sequence', ?5, 'partitionkey', ?6, 'keyversion', ?7,"
        "   '" SEQUENCE_AFTER "', ?15,"
        "   'datacontenttype', ?8, 'replay', json(?13),"
        "   'expirytime', ifnull(max(iif(key = 'expirytime', text, NULL)), ?9),"
        "   'responsetopic', max(iif(key = 'response_topic', text, NULL)),"
        "   'correlationdata', max(iif(key = 'correlation_data', text, NULL)),"
        "   'correlationdatahex',"
        "   max(iif(key = 'correlation_data_hex', text, NULL))))) AS event"
        "  FROM (SELECT key, type, value, " HEADER_AS_TEXT " AS text"
        "   FROM json_each(postbag_json(ifnull(?10, '{}')))"
        "   WHERE " HEADER_IS_SENT "))",
        SQL_TEXT(a->id), SQL_TEXT(a->source), SQL_TEXT(a->type),
        SQL_TEXT(a->time), SQL_TEXT(a->sequence), SQL_TEXT(a->key),
        SQL_TEXT(a->key_version), SQL_TEXT(content_type_of(row, data.form)),
        SQL_TEXT(expiry_of(row, a->put_ms, expiry)), SQL_TEXT(headers),
        SQL_INT(data.form), SQL_TEXT_N(data.bytes, data.len),
        SQL_TEXT(a->replay), SQL_TEXT(a->time_quality),
        SQL_TEXT(a->sequence_after));
    if (err == POSTBAG_OK)
        err = take_event(j, &s, out);
    postbag__finish(&s);
    return err;
}
