/* SPDX-License-Identifier: MIT */
/* See expirytime.h. */
#include "inbox/expirytime.h"

#include <string.h>

#include "inbox/statements.h"

int postbag__expirytime_read(
    struct db *db, const char *text, int64_t *wall_ms_out)
{
    if (postbag__iso8601_read(text, wall_ms_out))
        return 1;
    return SQL_FIND(db,
        "SELECT CAST(ms AS INTEGER) FROM (SELECT" INBOX_DATE_MS " AS ms"
        " FROM (SELECT ?1 AS value)) WHERE ms NOT NULL",
        SQL_TEXT(text), SQL_TO(wall_ms_out));
}

void postbag__expirytime_write(int64_t wall_ms, char out[RFC3339_SIZE])
{
    postbag__rfc3339(wall_ms, out);
    if (wall_ms % 1000 == 0)
        memcpy(strchr(out, '.'), "Z", sizeof("Z"));
}
