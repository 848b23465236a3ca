/* SPDX-License-Identifier: MIT */
/* Filters and topics are compared level by level, without allocating memory.  Any
 * thread may call these functions. */
#include "base/topicfilter.h"

#include <string.h>

enum { TOPIC_MAX = 65535 }; /* MQTT 5, 1.5.4 */

static const char share_prefix[] = "$share/";

static int is_shared(const char *filter)
{
    return strncmp(filter, share_prefix, sizeof(share_prefix) - 1) == 0;
}

/* Returns the text after "$share/<group>/", or NULL if the group is missing or
 * invalid. */
static const char *after_group(const char *filter)
{
    const char *group = filter + sizeof(share_prefix) - 1;
    size_t len = strcspn(group, "/+#");

    return len > 0 && group[len] == '/' ? group + len + 1 : NULL;
}

/* Checks one level of a filter.  A wildcard must be the whole level, and # is
 * allowed only in the last level. */
static int level_is_valid(const char *level, size_t len, int is_last)
{
    size_t wildcard = strcspn(level, "+#");

    if (wildcard >= len)
        return 1;
    return len == 1 && (level[0] == '+' || is_last);
}

static int levels_are_valid(const char *filter)
{
    for (;;) {
        size_t len = strcspn(filter, "/");

        if (!level_is_valid(filter, len, filter[len] == '\0'))
            return 0;
        if (filter[len] == '\0')
            return 1;
        filter += len + 1;
    }
}

int postbag__filter_is_valid(const char *filter)
{
    const char *levels = filter;

    if (filter == NULL || strnlen(filter, TOPIC_MAX + 1) > TOPIC_MAX)
        return 0;
    if (is_shared(filter))
        levels = after_group(filter);
    return levels != NULL && levels[0] != '\0' && levels_are_valid(levels);
}

static int topic_is_valid(const char *topic)
{
    return topic[0] != '\0' && strpbrk(topic, "+#") == NULL;
}

const char *postbag__filter_topics(const char *filter)
{
    const char *levels = is_shared(filter) ? after_group(filter) : NULL;

    return levels != NULL ? levels : filter;
}

/* A wildcard in the first level does not match a name that begins with $. */
static int misses_system_topic(const char *filter, const char *other)
{
    return other[0] == '$' && (filter[0] == '+' || filter[0] == '#');
}

int postbag__filter_covers(const char *filter, const char *other)
{
    if (misses_system_topic(filter, other))
        return 0;
    for (; filter[0] != '#'; filter++, other++) {
        size_t len = strcspn(filter, "/");
        size_t other_len = strcspn(other, "/");

        if (other[0] == '#' ||
            (filter[0] != '+' &&
                (len != other_len || memcmp(filter, other, len) != 0)))
            return 0;
        filter += len;
        other += other_len;
        /* The filter "a/#" also matches the topic "a". */
        if (*filter == '\0' || *other == '\0')
            return *filter == *other || strcmp(filter, "/#") == 0;
    }
    return 1;
}

int postbag__filter_is_narrower(const char *filter, const char *other)
{
    const char *inner = postbag__filter_topics(filter);
    const char *outer = postbag__filter_topics(other);

    return postbag__filter_covers(outer, inner) &&
           !postbag__filter_covers(inner, outer);
}

int postbag__filters_overlap(const char *output, const char *filter)
{
    if (misses_system_topic(filter, output) ||
        misses_system_topic(output, filter))
        return 0;
    for (; filter[0] != '#'; output++, filter++) {
        size_t fixed = strcspn(output, "/+#");
        size_t len = strcspn(output, "/");
        size_t filter_len = strcspn(filter, "/");

        if (filter[0] != '+' && (strncmp(output, filter, fixed) != 0 ||
                                    (fixed == len && filter_len != len)))
            return 0;
        if (output[fixed] == '#')
            return 1;
        output += len;
        filter += filter_len;
        if (*output == '\0' || *filter == '\0')
            return *output == *filter || strcmp(output, "/#") == 0 ||
                   strcmp(filter, "/#") == 0;
    }
    return 1;
}

int postbag__filter_matches(const char *filter, const char *topic)
{
    if (is_shared(filter))
        filter = after_group(filter);
    return filter != NULL && topic_is_valid(topic) &&
           postbag__filter_covers(filter, topic);
}

/* ---- lists ------------------------------------------------------------- */

/* Copies the list's first filter to `out`, without the spaces around it.  Returns
 * the rest of the list, or NULL after the last filter. */
static const char *take(const char *list, char *out, size_t size)
{
    size_t len = strcspn(list, ",");
    const char *rest = list[len] == ',' ? list + len + 1 : NULL;

    while (len > 0 && list[0] == ' ') {
        list++;
        len--;
    }
    while (len > 0 && list[len - 1] == ' ')
        len--;
    /* a filter that does not fit becomes empty, and so invalid */
    if (len >= size)
        len = 0;
    memcpy(out, list, len);
    out[len] = '\0';
    return rest;
}

/* The buffer size for one filter.  It exceeds the maximum length of an option that
 * holds a list of filters. */
enum { LIST_FILTER_MAX = 1024 };

int postbag__filters_match(const char *list, const char *topic)
{
    char filter[LIST_FILTER_MAX];

    while (list != NULL) {
        list = take(list, filter, sizeof(filter));
        if (postbag__filter_is_valid(filter) &&
            postbag__filter_matches(filter, topic))
            return 1;
    }
    return 0;
}

int postbag__filters_are_valid(const char *list)
{
    char filter[LIST_FILTER_MAX];

    if (list == NULL || list[0] == '\0')
        return 1;
    while (list != NULL) {
        list = take(list, filter, sizeof(filter));
        if (!postbag__filter_is_valid(filter))
            return 0;
    }
    return 1;
}
