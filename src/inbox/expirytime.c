/* SPDX-License-Identifier: MIT */
/* See expirytime.h. */
#include "inbox/expirytime.h"

#include <string.h>

/* The query reads the text as the statement `next` of commands.sql does. */
int postbag__expirytime_read(
    struct db *db, const char *text, int64_t *wall_ms_out)
{
    if (postbag__iso8601_read(text, wall_ms_out))
        return 1;
    return SQL_FIND(db,
        "SELECT CAST(round(86400000 * (day - 2440587.5)) AS INTEGER) FROM"
        " (SELECT julianday(iif(?1 GLOB '*[+-][0-9][0-9][0-9][0-9]',"
        "  substr(upper(?1), -2, -99) || ':' || substr(?1, -2), upper(?1)))"
        "  AS day) WHERE ?1 LIKE '____-__-___%:%' AND day NOT NULL",
        SQL_TEXT(text), SQL_TO(wall_ms_out));
}

void postbag__expirytime_write(int64_t wall_ms, char out[RFC3339_SIZE])
{
    postbag__rfc3339(wall_ms, out);
    if (wall_ms % 1000 == 0)
        memcpy(strchr(out, '.'), "Z", sizeof("Z"));
}
