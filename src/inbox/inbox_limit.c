/* SPDX-License-Identifier: MIT */
/* See inbox_limit.h.  Any thread may call these functions, on its own
 * connection. */
#include "inbox/inbox_limit.h"

#include "base/error.h"
#include "outbox/limit_store.h"

int postbag__has_kept_table(struct db *db)
{
    return postbag__has_column(db, "inbox_reply", "is_allowed");
}

/*
 * Adds the number and size of the replies in inbox_reply to *to.
 *
 * Each row of that table has a serial number and a running total of bytes.  So
 * the first and the last row are enough to compute both values, and no scan is
 * needed.  The values can be too high: an urgent reply may leave the table
 * before older replies, and is then still counted.
 */
int postbag__add_kept_replies(struct db *db, struct inbox_fill *to)
{
    int64_t rows = 0;
    int64_t bytes = 0;
    int found;

    if (!postbag__has_kept_table(db))
        return POSTBAG_OK;
    found = SQL_FIND(db,
        "SELECT z.n - a.n + 1, z.total - a.total + length(CAST(a.payload AS"
        " BLOB)) + ifnull(length(CAST(a.headers AS BLOB)), 0)"
        " FROM main.inbox_reply a, main.inbox_reply z"
        " WHERE a.n = (SELECT min(n) FROM main.inbox_reply)"
        " AND z.n = (SELECT max(n) FROM main.inbox_reply)",
        SQL_TO(&rows), SQL_TO(&bytes));
    to->rows += rows;
    to->bytes += bytes;
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__inbox_fill(struct db *db, struct inbox_fill *out)
{
    int found = SQL_FIND(db,
        "SELECT open_rows, open_bytes, max_rows, max_bytes, forgotten,"
        " done_rows FROM main.inbox_sum",
        SQL_TO(&out->rows), SQL_TO(&out->bytes), SQL_TO(&out->max_rows),
        SQL_TO(&out->max_bytes), SQL_TO(&out->forgotten),
        SQL_TO(&out->done_rows));

    if (found == 0)
        return postbag__fail(
            &db->fault, POSTBAG_ECORRUPT, "inbox_sum has no row");
    return found < 0 ? found : postbag__add_kept_replies(db, out);
}

int postbag__inbox_limits_take(struct db *db, uint32_t max_rows,
    uint32_t max_bytes, struct inbox_fill *was, struct inbox_fill *now)
{
    int err = postbag__inbox_fill(db, was);

    if (err != POSTBAG_OK)
        return err;
    *now = *was;
    now->max_rows = limit_of(max_rows, was->max_rows);
    now->max_bytes = limit_of(max_bytes, was->max_bytes);
    if (now->max_rows == was->max_rows && now->max_bytes == was->max_bytes)
        return POSTBAG_OK;
    err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(db, "UPDATE main.inbox_sum SET max_rows = ?1, max_bytes = ?2",
        SQL_INT(now->max_rows), SQL_INT(now->max_bytes));
    return postbag__db_end(db, err);
}
