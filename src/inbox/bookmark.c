/* SPDX-License-Identifier: MIT */
#include "inbox/bookmark.h"

#include "db/db.h"

enum { VALID_MS = 60 * 1000 };

/* No row for a short queue, which needs no bookmark. */
static const char start_sql[] =
    "SELECT (SELECT value FROM main.outbox_meta WHERE key = 'inbox_repairs'),"
    " (SELECT max(arrival) FROM main.inbox WHERE consumer = ?1"
    "  AND state IN ('due', 'deferred')),"
    " (SELECT state = 'due' FROM main.inbox WHERE ?4 AND arrival = ?4),"
    " (SELECT min(arrival) FROM (SELECT arrival FROM main.inbox"
    "  WHERE consumer = ?1 AND due_boot = ?2 AND due_ms <= ?3"
    "  AND state IN ('due', 'deferred') LIMIT 64))"
    " FROM main.inbox_sum WHERE open_rows > 64";

static int64_t lower(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* Sets s->from. */
static int find_start(struct bookmark *b, struct inbox_store *s,
    const char *consumer, const struct inbox_now *now)
{
    struct stmt *start;
    int err = postbag__inbox_statement(s, INBOX_BOOKMARK, start_sql, &start);

    if (err == POSTBAG_OK)
        err = postbag__row(
            POSTBAG__BIND(start, SQL_TEXT(consumer), SQL_BLOB(now->boot, 16),
                SQL_INT(now->mono_ms), SQL_INT(b->retried)));
    if (err != 1) {
        *b = (struct bookmark){0};
        s->from = INT64_MIN;
        return err;
    }
    if (now->mono_ms >= b->until_ms || postbag__col_i64(start, 0) != b->repairs)
        *b = (struct bookmark){.repairs = postbag__col_i64(start, 0),
            .until_ms = now->mono_ms + VALID_MS};
    b->newest = postbag__col_i64(start, 1);
    b->after = lower(b->after, b->newest);
    if (b->retried != 0 && postbag__col_i64(start, 2) == 0) {
        b->after = lower(b->after, b->retried);
        b->retried = 0;
    }
    s->from = b->after;
    if (!postbag__col_is_null(start, 3))
        s->from = lower(b->after, postbag__col_i64(start, 3));
    postbag__reset(start);
    return POSTBAG_OK;
}

int postbag__bookmark_find(struct bookmark *b, struct inbox_store *s,
    const char *consumer, const struct inbox_now *now, int *found_out)
{
    struct inbox_row row;
    int err = find_start(b, s, consumer, now);

    if (err == POSTBAG_OK)
        err = postbag__inbox_next(s, consumer, now, &row, found_out);
    if (err != POSTBAG_OK)
        return err;
    if (!*found_out)
        b->after = b->newest;
    else if (row.arrival > b->after)
        b->after = row.arrival - 1;
    else if (row.command.key != NULL || row.damage.text[0] != '\0')
        b->retried = row.arrival;
    if (*found_out)
        s->from = row.arrival;
    postbag__inbox_release(s);
    return POSTBAG_OK;
}

int postbag__bookmarks_reset(struct db *db)
{
    return postbag__exec(db,
        "INSERT INTO main.outbox_meta VALUES ('inbox_repairs', 1)"
        " ON CONFLICT DO UPDATE SET value = value + 1");
}
