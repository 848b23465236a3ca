/* SPDX-License-Identifier: MIT */
/* Reads several small rows of the log at once.  Runs on the engine's thread. */
#include "outbox/read_ahead.h"

#include <string.h>

#include "base/lesser.h"
#include "db/db_size.h"
#include "outbox/oversize.h"

enum { SMALL_BYTES = READ_AHEAD_BYTES / 4 };

static const char *moved(const char *text, const char *from, const char *to)
{
    return text == NULL ? NULL : to + (text - from);
}

/* Copies the statement's current row into `r`.  Returns 1 if `r` has room for
 * another row of that size, and 0 if not.  Also returns 0, without a copy, if the
 * current row cannot be read or does not fit. */
static int keep(struct read_ahead *r, struct stmt *s, struct arena *arena)
{
    struct row *row = &r->rows[r->count];
    char *to = r->bytes + r->used;

    if (postbag__row_read(s, 1, arena, row) != POSTBAG_OK ||
        arena->used > sizeof(r->bytes) - r->used)
        return 0;
    memcpy(to, arena->bytes, arena->used);
    row->seq = postbag__col_i64(s, 0);
    row->topic = moved(row->topic, arena->bytes, to);
    row->payload = moved(row->payload, arena->bytes, to);
    row->key = moved(row->key, arena->bytes, to);
    row->type = moved(row->type, arena->bytes, to);
    row->content_type = moved(row->content_type, arena->bytes, to);
    row->headers = moved(row->headers, arena->bytes, to);
    r->used += arena->used;
    r->count++;
    /* stop early if another row like this one would not fit */
    return r->count < READ_AHEAD_ROWS &&
           arena->used <= sizeof(r->bytes) - r->used;
}

/* Reads as many rows of the range into `r` as fit.  If a row cannot be read, the
 * reading stops without reporting the error.  That row is later fetched on its own,
 * and the error is reported then. */
static void fill(struct read_ahead *r, struct db *db, struct row_range range,
    struct arena *arena)
{
    int before = postbag__oversize_limit(db);
    struct stmt s;
    int found = SQL_SELECT(db, &s,
        "SELECT seq, " ROW_COLUMNS " FROM outbox"
        " WHERE seq BETWEEN ?1 AND ?2 AND +priority = ?3 ORDER BY seq",
        SQL_INT(range.seq), SQL_INT(range.upto), SQL_INT(range.lane));

    r->count = 0;
    r->used = 0;
    while (found == 1 && keep(r, &s, arena))
        found = postbag__row(&s);
    postbag__finish(&s);
    (void)postbag__db_limit_values(db, before);
}

static const struct row *find(const struct read_ahead *r, int64_t seq)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (r->rows[i].seq == seq)
            return &r->rows[i];
    return NULL;
}

int postbag__read_ahead_fetch(struct read_ahead *r, const struct dest *d,
    struct row_range range, struct arena *arena, struct row *out)
{
    int64_t seq = range.seq;
    const struct row *row = find(r, seq);
    int err;

    if (seq != r->last + 1)
        r->small_rows = 0;
    r->last = seq;
    /* Reading ahead is wasted work if the next rows are large.  So start slowly:
     * after 3 small rows in succession, for example, read at most 3 rows ahead. */
    range.upto =
        lesser(range.upto, seq + lesser(r->small_rows, READ_AHEAD_ROWS - 1));
    if (row == NULL && range.upto > seq) {
        fill(r, d->db, range, arena);
        row = find(r, seq);
    }
    if (row != NULL) {
        *out = *row;
        r->small_rows++;
        return POSTBAG_OK;
    }
    err = postbag__fetch_unless_oversize(d, seq, arena, out);
    r->small_rows = err == POSTBAG_OK && arena->used <= SMALL_BYTES;
    return err;
}
