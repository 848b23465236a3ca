/* SPDX-License-Identifier: MIT */
#include "inbox/identity/identity_options.h"

#include <string.h>

#include "base/error.h"
#include "inbox/template.h"
#include "postbag/transport.h"

static int equals(const char *word, size_t len, const char *name)
{
    return strlen(name) == len && memcmp(word, name, len) == 0;
}

static int has_prefix(const char *word, size_t len, const char *name)
{
    return len > strlen(name) && memcmp(word, name, strlen(name)) == 0;
}

/* Parses the N of the location topic:N.  Returns that number (1 to 999), or 0 if
 * the text is invalid. */
static uint32_t parse_segment(const char *digits, size_t len)
{
    uint32_t n = 0;

    if (len > 3)
        return 0;
    for (size_t i = 0; i < len; i++) {
        if (digits[i] < '0' || digits[i] > '9')
            return 0;
        n = n * 10 + (uint32_t)(digits[i] - '0');
    }
    return n;
}

/* Each skip function returns the end of one step of a JSON path, or NULL if the
 * step is malformed.  This one skips a step of the form [number]. */
static const char *skip_number(const char *from, const char *end)
{
    const char *at = from;

    while (at < end && *at >= '0' && *at <= '9')
        at++;
    return at > from && at < end && *at == ']' ? at + 1 : NULL;
}

/* Skips a JSON path step of the form ."member". */
static const char *skip_quoted(const char *from, const char *end)
{
    const char *at = from;

    while (at < end && *at != '"' && *at != '\\')
        at++;
    return at > from && at < end && *at == '"' ? at + 1 : NULL;
}

/* Skips a JSON path step of the form .member. */
static const char *skip_plain(const char *from, const char *end)
{
    const char *at = from;

    while (at < end && strchr(".[\"\\", *at) == NULL)
        at++;
    return at > from ? at : NULL;
}

static const char *skip_step(const char *at, const char *end)
{
    if (*at == '[')
        return skip_number(at + 1, end);
    if (*at != '.' || at + 1 == end)
        return NULL;
    return at[1] == '"' ? skip_quoted(at + 2, end) : skip_plain(at + 1, end);
}

static int is_path(const char *at, size_t len)
{
    const char *end = at + len;

    if (len < 2 || *at++ != '$')
        return 0;
    while (at != NULL && at < end)
        at = skip_step(at, end);
    return at != NULL;
}

int postbag__id_field_parse(struct id_location *p, const char *word, size_t len)
{
    static const char query[] = "query:";
    static const char json[] = "json:";
    static const char topic[] = "topic:";

    memset(p, 0, sizeof(*p));
    if (equals(word, len, "cloudevents"))
        p->kind = ID_IN_CLOUDEVENT;
    else if (equals(word, len, "id"))
        p->kind = ID_IN_PROPERTY;
    else if (equals(word, len, "correlation"))
        p->kind = ID_IN_CORRELATION;
    else if (has_prefix(word, len, json)) {
        p->kind = ID_IN_JSON;
        p->path = word + sizeof(json) - 1;
        p->path_len = len - (sizeof(json) - 1);
        return is_path(p->path, p->path_len);
    } else if (has_prefix(word, len, topic)) {
        p->kind = ID_IN_TOPIC;
        p->segment =
            parse_segment(word + sizeof(topic) - 1, len - (sizeof(topic) - 1));
        return p->segment > 0;
    } else if (has_prefix(word, len, query)) {
        p->kind = ID_IN_QUERY;
        p->path = word + sizeof(query) - 1;
        p->path_len = len - (sizeof(query) - 1);
    } else
        return 0;
    return 1;
}

/* A template_lookup that only validates a template's fields.  It gives each valid
 * field a dummy value. */
static int check_field(
    void *ctx, const char *name, size_t len, char value[TEMPLATE_VALUE_SIZE])
{
    struct id_location field;

    (void)ctx;
    if (postbag__id_field_parse(&field, name, len))
        memcpy(value, "x", 2);
    return POSTBAG_OK;
}

static int is_template(
    const char *text, size_t len, char sample[TEMPLATE_RESULT_SIZE])
{
    return postbag__template_expand(sample, text, len, check_field, NULL) ==
               POSTBAG_OK &&
           sample[0] != '\0';
}

static int parse_location(struct id_location *p, const char *word, size_t len)
{
    char sample[TEMPLATE_RESULT_SIZE];

    if (word[0] != '{')
        return postbag__id_field_parse(p, word, len);
    *p = (struct id_location){ID_IN_TEMPLATE, .path = word, .path_len = len};
    return is_template(word, len, sample);
}

int postbag__reply_topic_check(const char *text, struct postbag_fault *why)
{
    char sample[TEMPLATE_RESULT_SIZE];

    if (is_template(text, strlen(text), sample) &&
        strpbrk(sample, "+#") == NULL &&
        postbag_is_mqtt_text(text, strlen(text)))
        return POSTBAG_OK;
    return postbag__fail(why, POSTBAG_EINVAL,
        "reply_topic must be a topic of 1..511 bytes without + or #, with"
        " fields such as {topic:3}, {query:NAME} or {json:$.member}");
}

int postbag__id_locations_parse(
    struct id_locations *out, const char *text, struct postbag_fault *why)
{
    out->count = 0;
    for (;;) {
        size_t len = strcspn(text, ",");

        if (out->count == ID_LOCATIONS_MAX)
            return postbag__fail(why, POSTBAG_EINVAL,
                "option identity names more than %d locations",
                ID_LOCATIONS_MAX);
        if (!parse_location(&out->list[out->count], text, len))
            return postbag__fail(why, POSTBAG_EINVAL,
                "option identity: '%.*s' is not cloudevents, id, correlation,"
                " json:$..., topic:N, query:NAME or a template of those",
                (int)len, text);
        out->list[out->count++].word = text;
        if (text[len] == '\0')
            return POSTBAG_OK;
        text += len + 1;
    }
}

int postbag__no_id_parse(
    enum no_id_policy *out, const char *text, struct postbag_fault *why)
{
    if (strcmp(text, "dead") == 0)
        *out = NO_ID_DEAD;
    else if (strcmp(text, "hash") == 0)
        *out = NO_ID_HASH;
    else if (strcmp(text, "unprotected") == 0)
        *out = NO_ID_UNPROTECTED;
    else
        return postbag__fail(why, POSTBAG_EINVAL,
            "option no_identity is %s; it must be dead, hash or unprotected",
            text);
    return POSTBAG_OK;
}

int postbag__identity_check_options(
    const char *identity, const char *no_identity, struct postbag_fault *why)
{
    struct id_locations locations;
    enum no_id_policy no_id;
    int err = identity == NULL
                  ? POSTBAG_OK
                  : postbag__id_locations_parse(&locations, identity, why);

    return err == POSTBAG_OK ? postbag__no_id_parse(&no_id, no_identity, why)
                             : err;
}
