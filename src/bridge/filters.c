/* SPDX-License-Identifier: MIT */
/* See filters.h. */
#include "bridge/filters.h"

#include <string.h>

const char *filter_topics(const char *filter)
{
    const char *end = strncmp(filter, "$share/", strlen("$share/")) == 0
                          ? strchr(filter + strlen("$share/"), '/')
                          : NULL;

    return end != NULL ? end + 1 : filter;
}

/* A wildcard in the first level does not match a name that begins with $. */
static int misses_system_topic(const char *filter, const char *other)
{
    return other[0] == '$' && (filter[0] == '+' || filter[0] == '#');
}

int filter_covers(const char *filter, const char *other)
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
        if (*filter == '\0' || *other == '\0') /* a/# also matches a */
            return *filter == *other || strcmp(filter, "/#") == 0;
    }
    return 1;
}

int filters_overlap(const char *output, const char *filter)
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
