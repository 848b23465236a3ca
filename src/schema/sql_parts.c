/* SPDX-License-Identifier: MIT */
#include "schema/sql_parts.h"

#include <string.h>

static void expand(char *sql, size_t size, const struct sql_part *part)
{
    size_t name_len = strlen(part->name);
    size_t text_len = strlen(part->text);

    for (char *at = strstr(sql, part->name);
         at != NULL && strlen(sql) - name_len + text_len < size;
         at = strstr(at + text_len, part->name)) {
        memmove(at + text_len, at + name_len, strlen(at + name_len) + 1);
        memcpy(at, part->text, text_len);
    }
}

void postbag__sql_expand(char *sql, size_t size, const struct sql_part *parts)
{
    for (; parts->name != NULL; parts++)
        expand(sql, size, parts);
}
