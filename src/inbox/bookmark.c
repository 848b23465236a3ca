/* SPDX-License-Identifier: MIT */
#include "inbox/bookmark.h"

#include "base/lesser.h"
#include "db/db.h"
#include "schema/meta_keys.h"

enum { VALID_MS = 60 * 1000 };

/* Sets *from to the arrival number at which the search for a command starts.  If
 * the inbox has at most 64 unfinished commands, searching them all is cheap, so
 * the bookmark is cleared. */
static int find_start(struct bookmark *b, struct db *db, const char *consumer,
    const struct inbox_now *now, int64_t *from)
{
    int64_t repairs = 0;
    int64_t newest = 0;
    int64_t is_retried_due = 0;
    int64_t first_retry = 0;
    int found = SQL_FIND(db,
        "SELECT (SELECT value FROM main.outbox_meta"
        "  WHERE key = '" META_INBOX_REPAIRS "'),"
        " (SELECT max(arrival) FROM main.inbox WHERE consumer = ?1"
        "  AND state IN ('due', 'deferred')),"
        " (SELECT state = 'due' FROM main.inbox WHERE ?4 AND arrival = ?4),"
        " (SELECT ifnull(min(arrival), ?5) FROM (SELECT arrival FROM main.inbox"
        "  WHERE consumer = ?1 AND due_boot = ?2 AND due_ms <= ?3"
        "  AND state IN ('due', 'deferred') LIMIT 64))"
        " FROM main.inbox_sum WHERE open_rows > 64",
        SQL_TEXT(consumer), SQL_BLOB(now->boot, 16), SQL_INT(now->mono_ms),
        SQL_INT(b->retried), SQL_INT(INT64_MAX), SQL_TO(&repairs),
        SQL_TO(&newest), SQL_TO(&is_retried_due), SQL_TO(&first_retry));

    if (found != 1) {
        *b = (struct bookmark){0};
        *from = INT64_MIN;
        return found;
    }
    if (now->mono_ms >= b->until_ms || repairs != b->repairs)
        *b = (struct bookmark){
            .repairs = repairs, .until_ms = now->mono_ms + VALID_MS};
    b->newest = newest;
    b->after = lesser(b->after, newest);
    if (b->retried != 0 && !is_retried_due) {
        b->after = lesser(b->after, b->retried);
        b->retried = 0;
    }
    *from = lesser(b->after, first_retry);
    return POSTBAG_OK;
}

int postbag__bookmark_find(struct bookmark *b, struct db *db,
    const char *consumer, const struct inbox_now *now, int64_t *from)
{
    struct inbox_row row;
    struct stmt s;
    int found = find_start(b, db, consumer, now, from);

    if (found < 0)
        return found;
    found = postbag__inbox_next(db, &s, consumer, *from, now, &row);
    if (found == 0)
        b->after = b->newest;
    if (found == 1) {
        if (row.arrival > b->after)
            b->after = row.arrival - 1;
        else if (row.command.key != NULL || row.damage.text[0] != '\0')
            b->retried = row.arrival;
        *from = row.arrival;
    }
    postbag__finish(&s);
    return found;
}

int postbag__bookmarks_reset(struct db *db)
{
    return SQL_RUN(db,
        "INSERT INTO main.outbox_meta VALUES ('" META_INBOX_REPAIRS "', 1)"
        " ON CONFLICT DO UPDATE SET value = value + 1");
}
