/* SPDX-License-Identifier: MIT */
#include "schema/sql_parts.h"

#include <stdio.h>
#include <string.h>

#include "schema/fragments.h"

/* Stored triggers contain some of these, so the texts must not change. */
const struct sql_part postbag__common_parts[] = {
    {"{put}", "(SELECT ifnull(max(seq), 0) FROM outbox)"},
    {"{bytes_put}", POSTBAG__BYTES_PUT("")},
    {"{bytes}", DROP_BYTES},
    {"{merge}", DROP_MERGE},
    {"{now}", DROP_NOW},
    {"{int_or_0}", "INTEGER NOT NULL DEFAULT 0"},
    /* the columns of a table that keeps copies of messages */
    {"{copy_columns}",
        "id BLOB NOT NULL, topic TEXT NOT NULL, payload ANY NOT NULL,"
        " key TEXT, key_version INTEGER, type TEXT, content_type TEXT,"
        " headers TEXT, priority INTEGER NOT NULL, retain INTEGER NOT NULL,"
        " ttl_ms INTEGER, coalesce TEXT, created_ms INTEGER NOT NULL,"
        " boot BLOB, mono_ms INTEGER"},
    {0},
};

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
    for (; parts != NULL && parts->name != NULL; parts++)
        expand(sql, size, parts);
}

struct sql_text postbag__sql_text(
    const struct sql_part *parts, const char *text)
{
    struct sql_text out;

    (void)snprintf(out.sql, sizeof(out.sql), "%s", text);
    postbag__sql_expand(out.sql, sizeof(out.sql), parts);
    postbag__sql_expand(out.sql, sizeof(out.sql), postbag__common_parts);
    return out;
}
