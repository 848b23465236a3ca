/* SPDX-License-Identifier: MIT */
/*
 * Exports old rows of the log for an archive, in seq order.  Each export starts
 * where the previous one ended.  It stops before the first row that the destination
 * has not settled.
 *
 * The purge does not wait for the archive.  Rows that it has deleted before their
 * export are reported as gone.
 *
 * This code runs on any thread that has its own connection.
 */
#include "admin/archive_store.h"

#include "query/list_store.h"
#include "schema/schema.h"

/* The seqs that decide which rows of `dest` can be archived:
 *   archived  the last row that was archived
 *   lowest    the oldest row that is still in the log
 *   settled   all rows up to this one are settled */
struct range {
    const char *dest;
    int64_t archived, lowest, settled;
};

/* Reads `archived`, `lowest` and `settled` for the destination out->dest.  The
 * subquery for urgent lanes has a literal "priority > 0", because SQLite would
 * otherwise not use the partial index of urgent rows. */
static int find_range(struct db *db, struct range *out)
{
    int found = SQL_FIND(db,
        "SELECT max(archived, first_seq - 1),"
        " ifnull((SELECT min(seq) FROM outbox), 1),"
        " ifnull((SELECT min(iif(c.lane = 0,"
        "   (SELECT min(seq) FROM outbox WHERE seq > c.acked"
        "    AND priority = 0),"
        "   (SELECT min(seq) FROM outbox WHERE priority > 0"
        "    AND priority = c.lane AND seq > c.acked))) - 1"
        "  FROM outbox_cursor c WHERE c.dest = d.name),"
        "  ifnull((SELECT max(seq) FROM outbox), 0))"
        " FROM outbox_dest d WHERE d.name = ?1",
        SQL_TEXT(out->dest), SQL_TO(&out->archived), SQL_TO(&out->lowest),
        SQL_TO(&out->settled));

    if (found == 0)
        return POSTBAG_ENOTFOUND;
    return found == 1 ? POSTBAG_OK : found;
}

struct reader {
    postbag__each_row row;
    void *ctx;
    struct archive_batch *batch;
};

static int count_row(void *ctx, const struct postbag_row *row)
{
    const struct reader *r = ctx;

    r->batch->upto = row->seq;
    r->batch->rows++;
    return r->row(r->ctx, row);
}

static int hand_out(struct db *db, const struct range *r, int64_t most,
    int (*row)(void *ctx, const struct postbag_row *row), void *ctx,
    struct archive_batch *out)
{
    struct reader reader = {row, ctx, out};
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT seq FROM outbox o WHERE seq > ?2 AND seq <= ?3"
        " AND (dest IS NULL OR dest = ?1)"
        " AND NOT " POSTBAG__ROW_IS_LOST " ORDER BY seq LIMIT ?4",
        SQL_TEXT(r->dest), SQL_INT(r->archived), SQL_INT(r->settled),
        SQL_INT(most));

    if (err == 1)
        err = postbag__show_rows(db, r->dest, &s, count_row, &reader);
    postbag__finish(&s);
    return err;
}

int postbag__archive_next(struct db *db, const char *dest, int64_t most,
    int (*row)(void *ctx, const struct postbag_row *row), void *ctx,
    struct archive_batch *out)
{
    struct range r = {.dest = dest};
    int err = find_range(db, &r);

    *out = (struct archive_batch){.upto = r.archived};
    if (err != POSTBAG_OK || r.settled <= r.archived)
        return err;
    if (r.lowest > r.archived + 1)
        out->gone = r.lowest - r.archived - 1;
    err = hand_out(db, &r, most, row, ctx, out);
    if (err == POSTBAG_OK && out->rows < most)
        out->upto = r.settled;
    return err;
}

int postbag__archive_mark(struct db *db, const char *dest, int64_t upto)
{
    return SQL_RUN(db,
        "UPDATE outbox_dest SET archived = max(archived, ?2) WHERE name = ?1",
        SQL_TEXT(dest), SQL_INT(upto));
}
