/* SPDX-License-Identifier: MIT */
/* See rpc.h. */
#include "inbox/rpc.h"

#include <string.h>

/* Returns 1 if the first `len` bytes of `topic` end with the text `levels`.  That
 * text must begin at the start of a topic level. */
static int ends_in(const char *topic, size_t len, const char *levels)
{
    size_t n = strlen(levels);

    return len >= n && memcmp(topic + len - n, levels, n) == 0 &&
           (len == n || topic[len - n - 1] == '/');
}

/* Returns the length of the part of the topic before its request number, such as
 * "rpc/request/" in "rpc/request/42".  Returns 0 if there is no request number. */
static size_t stem(const char *topic)
{
    static const char rid[] = "?$rid=";
    const char *slash = strrchr(topic, '/');
    const char *last = slash == NULL ? topic : slash + 1;
    size_t len = (size_t)(last - topic);

    if (strncmp(last, rid, sizeof(rid) - 1) == 0)
        return len + sizeof(rid) - 1;
    if (last[0] == '\0' || last[strspn(last, "0123456789")] != '\0')
        return 0;
    return ends_in(topic, len, "request/") || ends_in(topic, len, "req/") ||
                   ends_in(topic, len, "rpc/")
               ? len
               : 0;
}

int postbag__rpc_is_same_call(const char *a, const char *b)
{
    size_t len = stem(a);

    return len > 0 && len == stem(b) && memcmp(a, b, len) == 0;
}

const char *postbag__rpc_response_topic(struct arena *out, const char *topic)
{
    static const char request[] = "request/";
    static const char response[] = "response/";
    size_t len = stem(topic);
    size_t size = strlen(topic) + 1;
    char *text;

    postbag__arena_reset(out);
    if (!ends_in(topic, len, "rpc/request/"))
        return NULL;
    /* Copy the topic, and replace "request/" with "response/", which is one
     * character longer.  The copy has room for that: `size` includes the topic's
     * NUL, and the arena adds another one. */
    text = postbag__arena_at(out, postbag__arena_add(out, topic, size));
    if (text == NULL)
        return NULL;
    memcpy(text + len - strlen(request), response, sizeof(response));
    memcpy(text + len + 1, topic + len, size - len);
    return text;
}
