/* SPDX-License-Identifier: MIT */
#include "db/packed_sql.h"

#include <string.h>

enum { FIRST_CODE = 128, WORDS = 128 };

/* pack_sql.cmake reads this list and replaces the words in this order.  None
 * may start with a digit.  Packed text is never stored, so it may change. */
/* clang-format off */
static const char words[] =
    " FROM outbox\0" "SELECT \0" " WHERE \0" "outbox_\0" " AND \0" " = \0"
    " FROM \0" "dest\0" " NOT NULL\0" "UPDATE \0" "INSERT INTO \0" "ifnull(\0"
    " INTEGER\0" "value\0" "CREATE \0" "cursor\0" "state\0" "seq\0"
    "priority\0" "bytes\0" "inbox\0" " ORDER BY \0" "sqlite_schema\0"
    "count(*)\0" ", \0" "main.\0" "name\0" " SET \0" "held\0" "VALUES (\0"
    "settled_\0" "due_boot\0" "arrival\0" "int_or_0\0" "lane\0"
    "   THEN RAISE(ABORT\0" "DELETE\0" "receipt\0" "'dead'\0" "meta\0"
    "REPLACE INTO \0" "key\0" " FILTER (WHERE \0" " AS \0" "max(\0"
    "EXISTS (\0" "consumer\0" "attempts\0" "acked\0" " WHEN \0" "json_\0"
    "rows\0" " ON \0" "payload\0" " IN (\0" "_ms\0" " LIMIT \0"
    "length(CAST(\0" "PRIMARY KEY\0" "TRIGGER \0" "sum(\0" " JOIN \0" "NULL\0"
    "'postbag: \0" " UNION ALL \0" "_version\0" "outbox\0" " TEXT\0"
    "dropped\0" " OR \0" "NEW.\0" "topic\0" "deaths\0" "correlation_data\0"
    "headers\0" "confirmed\0" "iif(\0" "min(\0" ") STRICT\0" " BEGIN\0"
    "WITHOUT ROWID\0" " AFTER \0" "TABLE \0" " + \0" "'deferred'\0" "reason\0"
    " - \0" "sent_hi\0" "type\0" " > \0" "replayed\0" "error\0" " BETWEEN \0"
    " <> \0" " GLOB '\0" "INDEX \0" "'retry'\0" "max_\0" "BLOB))\0" "boot\0"
    "extract(\0" "'schema\0" "content_\0" " GROUP BY \0" "NOT \0" "INSERT\0"
    "dead\0" "coalesce\0" "due\0" " <= \0" "passed\0" " DEFAULT \0"
    "delivered\0" "created\0" " IS\0" " || \0" "mono\0" "epoch\0" "lost\0"
    "pragma_\0" "profile\0" "CONFLICT\0" "count\0" "IGNORE INTO \0"
    "substr(\0" "first_\0" "?1\0" "paused\0";
/* clang-format on */

/* Returns the length of the unpacked text between the marks.  If `end` is not
 * NULL, writes that text backwards from there. */
static size_t unpack(const char *first_mark, const char *last_mark, char *end)
{
    unsigned short starts[WORDS + 1] = {0};
    size_t total = 0;

    for (int i = 0; i < WORDS; i++)
        starts[i + 1] =
            (unsigned short)(starts[i] + strlen(words + starts[i]) + 1);
    for (const char *at = last_mark - 1; at > first_mark; at--) {
        int word = (unsigned char)*at - FIRST_CODE;
        const char *text = word < 0 ? at : words + starts[word];
        size_t len =
            word < 0 ? 1 : (size_t)(starts[word + 1] - starts[word] - 1);

        total += len;
        if (end != NULL)
            memmove(end - total, text, len);
    }
    return total;
}

static const char *last_mark(const char *sql)
{
    return *sql == SQL_PACK_MARK ? strchr(sql + 1, SQL_PACK_MARK) : NULL;
}

size_t postbag__sql_unpacked_size(const char *sql)
{
    const char *last = last_mark(sql);

    return 1 + (last == NULL ? strlen(sql)
                             : 1 + unpack(sql, last, NULL) + strlen(last));
}

void postbag__sql_unpack(char *sql, size_t size)
{
    const char *last = last_mark(sql);
    char *rest;

    if (last == NULL || postbag__sql_unpacked_size(sql) > size)
        return;
    rest = sql + 1 + unpack(sql, last, NULL);
    memmove(rest, last + 1, strlen(last + 1) + 1);
    (void)unpack(sql, last, rest);
    memmove(sql, sql + 1, strlen(sql + 1) + 1);
}
