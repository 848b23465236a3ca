/* SPDX-License-Identifier: MIT */
#include "inbox/pull_bookmark.h"

#include <stdio.h>
#include <string.h>

#include "base/lesser.h"
#include "base/mem.h"
#include "db/db.h"

enum { VALID_MS = 60 * 1000, CONSUMERS = 8 };

struct mark {
    char consumer[65];
    int64_t from; /* earlier commands wait for a retry, or behind one */
    int64_t repairs, since_ms, until_ms;
    unsigned version; /* of the file, at the last find or change */
};

struct pull_bookmarks {
    struct mark marks[CONSUMERS];
};

/* No row if the queue is short, or has commands that may become due unnoticed. */
static const char queue_sql[] =
    "SELECT (SELECT value FROM main.outbox_meta WHERE key = 'inbox_repairs'),"
    " (SELECT max(arrival) FROM main.inbox WHERE consumer = ?1"
    " AND state IN ('due', 'deferred')),"
    " (SELECT min(due_ms) FROM main.inbox WHERE consumer = ?1 AND due_boot = ?2"
    " AND due_ms > ?3 AND state IN ('due', 'deferred'))"
    " FROM main.inbox_sum WHERE open_rows > 64 AND NOT EXISTS"
    " (SELECT 1 FROM main.inbox WHERE consumer = ?1 AND state = 'deferred')";

/* Further consumers share the last mark. */
static struct mark *mark_of(struct pull_bookmarks *b, const char *consumer)
{
    struct mark *m = b->marks;

    for (; strcmp(m->consumer, consumer) != 0; m++)
        if (m->consumer[0] == '\0' || m == &b->marks[CONSUMERS - 1]) {
            (void)snprintf(m->consumer, sizeof(m->consumer), "%s", consumer);
            m->until_ms = 0;
            break;
        }
    return m;
}

/* Returns 1 if the mark is still valid, 0 if it starts again, or an error. */
static int check(struct mark *m, struct db *db, const struct inbox_now *now,
    int64_t *newest_out)
{
    struct stmt s;
    int result = SQL_SELECT(db, &s, queue_sql, SQL_TEXT(m->consumer),
        SQL_BLOB(now->boot, 16), SQL_INT(m->since_ms));

    if (result == 1) {
        if (!postbag__col_is_null(&s, 2))
            m->until_ms = lesser(m->until_ms, postbag__col_i64(&s, 2));
        result =
            now->mono_ms < m->until_ms && m->repairs == postbag__col_i64(&s, 0);
        m->repairs = postbag__col_i64(&s, 0);
        *newest_out = postbag__col_i64(&s, 1);
    }
    postbag__finish(&s);
    if (result != 1) {
        m->from = INT64_MIN;
        m->since_ms = now->mono_ms;
        m->until_ms = now->mono_ms + VALID_MS;
    }
    return result;
}

int postbag__pull_next(struct postbag_writer *w, struct inbox_store *s,
    const char *consumer, const struct inbox_now *now, struct inbox_row *row,
    int *found_out)
{
    struct mark *m;
    int64_t newest = 0;
    int is_valid;
    int err;

    if (w->bookmarks == NULL)
        w->bookmarks = postbag__alloc(sizeof(*w->bookmarks));
    if (w->bookmarks == NULL)
        return postbag__inbox_next(s, consumer, now, row, found_out);
    m = mark_of(w->bookmarks, consumer);
    is_valid = check(m, &w->db, now, &newest);
    if (is_valid < 0)
        return is_valid;
    s->from = lesser(m->from, newest);
    err = postbag__inbox_next(s, consumer, now, row, found_out);
    if (err != POSTBAG_OK)
        return err;
    /* never pass a change that may still be rolled back */
    if (is_valid && (!postbag__in_transaction(&w->db) ||
                        m->version != postbag__db_data_version(&w->db)))
        m->from = *found_out ? row->arrival : newest;
    if (*found_out)
        m->version = postbag__db_data_version(&w->db);
    return POSTBAG_OK;
}

void postbag__pull_note_change(struct postbag_writer *w, int64_t arrival)
{
    for (int i = 0; w->bookmarks != NULL && i < CONSUMERS; i++) {
        struct mark *m = &w->bookmarks->marks[i];

        m->from = lesser(m->from, arrival);
        m->version = postbag__db_data_version(&w->db);
    }
}
