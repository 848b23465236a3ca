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

    postbag__arena_reset(out);
    if (!ends_in(topic, len, "rpc/request/"))
        return NULL;
    postbag__arena_append(out, topic, len - strlen(request));
    postbag__arena_append(out, response, strlen(response));
    postbag__arena_append(out, topic + len, strlen(topic + len));
    return out->err == POSTBAG_OK ? out->bytes : NULL;
}
