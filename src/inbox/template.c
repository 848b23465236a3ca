/* SPDX-License-Identifier: MIT */
/* See template.h. */
#include "inbox/template.h"

#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "postbag/transport.h"

static int is_safe(const char *value, size_t len)
{
    return len > 0 && value[0] != '$' && strpbrk(value, "/+#?&=%") == NULL &&
           postbag_is_mqtt_text(value, len);
}

int postbag__template_expand(char out[TEMPLATE_RESULT_SIZE], const char *text,
    size_t len, template_lookup *lookup, void *ctx)
{
    const char *end = text + len;
    size_t used = 0;
    int err = POSTBAG_OK;

    for (; text < end && *text != '}'; text++) {
        char value[TEMPLATE_VALUE_SIZE];
        const char *last = text; /* end of this character or field */
        size_t size = 1;

        value[0] = *text;
        if (*text == '{') {
            last = memchr(text, '}', (size_t)(end - text));
            if (last == NULL)
                break;
            value[0] = '\0';
            err = lookup(ctx, text + 1, (size_t)(last - text - 1), value);
            size = strlen(value);
            if (err != POSTBAG_OK || !is_safe(value, size))
                break;
        }
        if (used + size >= TEMPLATE_RESULT_SIZE)
            break;
        memcpy(out + used, value, size);
        used += size;
        text = last;
    }
    out[text == end ? used : 0] = '\0';
    return err;
}

const char *postbag__topic_segment(const char *topic, uint32_t n, size_t *len)
{
    *len = strcspn(topic, "/");
    for (; n > 1; n--) {
        topic += *len;
        if (*topic == '\0') {
            *len = 0;
            break;
        }
        topic++;
        *len = strcspn(topic, "/");
    }
    return topic;
}

/* URL-decodes *text into `out`, up to the first character that is in `stops`, and
 * moves *text to that character.  A % without two hex digits stays as it is.
 * Returns the decoded length. */
static size_t decode(char *out, const char **text, const char *stops)
{
    const char *at = *text;
    size_t len = 0;

    for (; strchr(stops, *at) == NULL; len++) {
        if (*at == '%' && postbag__hex_decode(out + len, at + 1, 1))
            at += 3;
        else
            out[len] = *at++;
    }
    *text = at;
    return len;
}

size_t postbag__topic_query(
    char *out, const char *topic, const char *name, size_t name_len)
{
    const char *slash = strrchr(topic, '/');
    const char *at = slash == NULL ? topic : slash + 1;

    at += *at == '?';
    while (*at != '\0') {
        int is_wanted = decode(out, &at, "=&") == name_len &&
                        memcmp(out, name, name_len) == 0;
        size_t len;

        at += *at == '=';
        len = decode(out, &at, "&");
        if (is_wanted)
            return len;
        at += *at == '&';
    }
    return 0;
}

int postbag__topic_sibling(char out[TEMPLATE_RESULT_SIZE], const char *topic,
    unsigned levels, const char *tail)
{
    size_t kept = strlen(topic);

    while (kept > 0 && levels > 0)
        levels -= topic[--kept] == '/';
    return levels == 0 && snprintf(out, TEMPLATE_RESULT_SIZE, "%.*s/%s",
                              (int)kept, topic, tail) < TEMPLATE_RESULT_SIZE;
}
