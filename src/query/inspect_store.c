/* SPDX-License-Identifier: MIT */
/* See inspect_store.h.  Any thread may call these functions, on its own
 * connection. */
#include "query/inspect_store.h"

#include "base/error.h"
#include "outbox/lost_store.h"

/* ---- commands ---- */

#define INBOX_LIST \
    "arrival, consumer, source, id, state, topic, key, error, attempts, seen," \
    " received_ms, processed_ms, length(CAST(payload AS BLOB))"
enum { INBOX_COLUMNS = 13 };

static void read_inbox(struct stmt *s, struct postbag_inbox_row *row)
{
    row->arrival = postbag__col_i64(s, 0);
    row->consumer = postbag__col_string(s, 1);
    row->source = postbag__col_string(s, 2);
    row->id = postbag__col_bytes(s, 3, &row->id_len);
    row->id_is_text = postbag__col_is_text(s, 3) != 0;
    row->state = postbag__col_string(s, 4);
    row->topic = postbag__col_text(s, 5);
    row->key = postbag__col_text(s, 6);
    row->error = postbag__col_text(s, 7);
    row->attempts = postbag__col_i64(s, 8);
    row->seen = postbag__col_i64(s, 9);
    row->received_ms = postbag__col_i64(s, 10);
    row->processed_ms = postbag__col_i64(s, 11);
    row->payload_len = (size_t)postbag__col_i64(s, 12);
}

int postbag__list_inbox(struct db *db,
    const struct postbag_inbox_filter *filter,
    int (*each)(void *ctx, const struct postbag_inbox_row *row), void *ctx)
{
    struct postbag_inbox_row row;
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT " INBOX_LIST " FROM inbox WHERE arrival > ?1"
        " AND (?2 IS NULL OR consumer = ?2) AND (?3 IS NULL OR state = ?3)"
        " ORDER BY arrival LIMIT ?4",
        SQL_INT(filter->after_arrival), SQL_TEXT(filter->consumer),
        SQL_TEXT(filter->state),
        SQL_INT(filter->limit > 0 ? filter->limit : -1));

    for (; err == 1; err = postbag__row(&s)) {
        read_inbox(&s, &row);
        err = each(ctx, &row);
        if (err != 0)
            break;
    }
    postbag__finish(&s);
    return err;
}

int postbag__show_commands(struct db *db, int64_t arrival, const void *id,
    size_t id_len,
    int (*each)(void *ctx, const struct postbag_inbox_detail *command),
    void *ctx)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT " INBOX_LIST ", payload, content_type, headers,"
        " key_version, response_topic, correlation_data, result FROM inbox"
        " WHERE CASE ?1 WHEN 0 THEN CAST(id AS BLOB) = ?2 ELSE arrival = ?1 END"
        " ORDER BY arrival",
        SQL_INT(arrival), SQL_BLOB(id, id_len));
    int is_missing = err == 0;

    for (; err == 1; err = postbag__row(&s)) {
        struct postbag_inbox_detail c = {0};
        int col = INBOX_COLUMNS;

        read_inbox(&s, &c.row);
        c.is_text = postbag__col_is_text(&s, col) != 0;
        int is_stored = !postbag__col_is_null(&s, col);
        c.payload = postbag__col_bytes(&s, col++, &c.row.payload_len);
        if (is_stored && c.row.payload_len == 0)
            c.payload = "";
        c.content_type = postbag__col_text(&s, col++);
        c.headers = postbag__col_text(&s, col++);
        c.key_version = postbag__col_i64(&s, col++);
        c.response_topic = postbag__col_text(&s, col++);
        c.correlation = postbag__col_bytes(&s, col++, &c.correlation_len);
        c.result_is_text = postbag__col_is_text(&s, col) != 0;
        c.result = postbag__col_bytes(&s, col, &c.result_len);
        err = each(ctx, &c);
        if (err != 0)
            break;
    }
    postbag__finish(&s);
    if (is_missing)
        return postbag__fail(
            &db->fault, POSTBAG_ENOTFOUND, "there is no such command");
    return err;
}

/* ---- dropped messages ---- */

int postbag__list_lost(struct db *db, const struct postbag_lost_filter *filter,
    int (*each)(void *ctx, const struct postbag_lost *lost), void *ctx)
{
    struct postbag_lost lost = {.dest = filter->dest};
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT reason, lo, hi, n, bytes,"
        " exact AND (n > hi - lo OR reason = 'limit')"
        " AND NOT " POSTBAG__LOST_IS_TOO_WIDE ", at_ms FROM outbox_lost"
        " WHERE dest = ?1 AND hi > ?2 AND (?3 IS NULL OR reason = ?3)"
        " ORDER BY hi, lo, reason LIMIT ?4",
        SQL_TEXT(filter->dest), SQL_INT(filter->after_hi),
        SQL_TEXT(filter->reason),
        SQL_INT(filter->limit > 0 ? filter->limit : -1));

    for (; err == 1; err = postbag__row(&s)) {
        lost.reason = postbag__col_string(&s, 0);
        lost.lo = postbag__col_i64(&s, 1);
        lost.hi = postbag__col_i64(&s, 2);
        lost.messages = postbag__col_i64(&s, 3);
        lost.bytes = postbag__col_i64(&s, 4);
        lost.exact = postbag__col_i64(&s, 5) != 0;
        lost.at_ms = postbag__col_i64(&s, 6);
        err = each(ctx, &lost);
        if (err != 0)
            break;
    }
    postbag__finish(&s);
    return err;
}
