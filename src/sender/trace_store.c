/* SPDX-License-Identifier: MIT */
/* See trace_store.h.  Engine thread. */
#include "sender/trace_store.h"

#include <string.h>

#include "base/utf8.h"
#include "db/db.h"
#include "db/db_json5.h"

static const char trace_sql[] =
    "SELECT id, min(attempts, 1000000),"
    " iif(json_valid(postbag_json(headers)),"
    "  json_extract(postbag_json(headers), '$.traceparent'), NULL)"
    " FROM (SELECT id, attempts, headers FROM outbox_held"
    "  WHERE dest = ?1 AND seq = ?2"
    "  UNION ALL SELECT id, 0, headers FROM outbox WHERE seq = ?2)"
    " ORDER BY 2 DESC LIMIT 1";

static const char topic_sql[] =
    "SELECT topic FROM outbox_held WHERE dest = ?1 AND seq = ?2"
    " UNION ALL SELECT topic FROM outbox WHERE seq = ?2 LIMIT 1";

static int is_hex(const char *text, size_t digits, char behind)
{
    return strspn(text, "0123456789abcdef") == digits && text[digits] == behind;
}

static int is_id(const char *text, size_t digits)
{
    return is_hex(text, digits, '-') && strspn(text, "0") < digits;
}

/* Version 00 of W3C Trace Context, 3.2.2.  Anything else stays out of the log:
 * a reply has it from whoever sent the command. */
static int is_traceparent(const char *text)
{
    return strncmp(text, "00-", 3) == 0 && is_id(text + 3, 32) &&
           is_id(text + 36, 16) && is_hex(text + 53, 2, '\0');
}

static void take(struct stmt *s, struct trace *out)
{
    const char *parent = postbag__col_string(s, 2);
    size_t len;
    const struct postbag_id *id = postbag__col_bytes(s, 0, &len);

    if (id != NULL && len == sizeof(*id))
        postbag_id_format(id, out->id);
    out->attempts = (long)postbag__col_i64(s, 1);
    if (is_traceparent(parent))
        memcpy(out->parent, parent, sizeof(out->parent));
}

int postbag__trace_read(
    struct db *db, const char *dest, int64_t seq, struct trace *out)
{
    struct stmt s;
    int err = postbag__json5_register(db);

    *out = (struct trace){.id = "-", .parent = "-"};
    if (err == POSTBAG_OK)
        err = postbag__prepare(db, &s, trace_sql);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__only_row(POSTBAG__BIND(&s, SQL_TEXT(dest), SQL_INT(seq)));
    if (err == POSTBAG_OK)
        take(&s, out);
    postbag__finish(&s);
    return err;
}

int postbag__trace_topic(
    struct db *db, const char *dest, int64_t seq, char *out, size_t size)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, topic_sql);

    postbag__printable(out, size, "?");
    if (err != POSTBAG_OK)
        return err;
    err = postbag__only_row(POSTBAG__BIND(&s, SQL_TEXT(dest), SQL_INT(seq)));
    if (err == POSTBAG_OK)
        postbag__printable(out, size, postbag__col_string(&s, 0));
    postbag__finish(&s);
    return err;
}
