/* SPDX-License-Identifier: MIT */
/* Builds the text of a JSON object (RFC 8259); see jsonobject.h.  Members are
 * written in the order given, and duplicate names are not removed.  Several threads
 * may use these functions at once, each on its own object. */
#include "base/jsonobject.h"

#include <stdio.h>
#include <string.h>

#include "base/utf8.h"

static void put(struct jsonobject *j, const char *bytes, size_t len)
{
    postbag__arena_append(&j->text, bytes, len);
}

/* Writes one ASCII character.  Returns the number of bytes consumed, always 1. */
static size_t put_ascii(struct jsonobject *j, char c)
{
    char escape[8];

    if (c == '"' || c == '\\') {
        put(j, "\\", 1);
        put(j, &c, 1);
    } else if ((unsigned char)c < 0x20 || c == 0x7f) {
        (void)snprintf(
            escape, sizeof(escape), "\\u%04x", (unsigned)(unsigned char)c);
        put(j, escape, 6);
    } else {
        put(j, &c, 1);
    }
    return 1;
}

/* Writes one multibyte character, or U+FFFD for an invalid byte.  Returns the
 * number of bytes consumed. */
static size_t put_wide(struct jsonobject *j, const char *text)
{
    size_t left = strnlen(text, 4);

    for (size_t len = 2; len <= left; len++) {
        if (postbag__utf8_is_valid(text, len)) {
            put(j, text, len);
            return len;
        }
    }
    put(j, "\xef\xbf\xbd", 3);
    return 1;
}

static void put_string(struct jsonobject *j, const char *text)
{
    put(j, "\"", 1);
    while (*text != '\0')
        text += (unsigned char)*text < 0x80 ? put_ascii(j, *text)
                                            : put_wide(j, text);
    put(j, "\"", 1);
}

void postbag__jsonobject_add(
    struct jsonobject *j, const char *name, const char *value)
{
    put(j, j->text.used == 0 ? "{" : ",", 1);
    put_string(j, name);
    put(j, ":", 1);
    put_string(j, value);
}

char *postbag__jsonobject_end(struct jsonobject *j)
{
    char *text;

    if (j->text.used == 0)
        put(j, "{", 1);
    put(j, "}", 1);
    if (j->failed || j->text.err != POSTBAG_OK)
        postbag__arena_free(&j->text);
    text = j->text.bytes;
    memset(j, 0, sizeof(*j));
    return text;
}
