/* SPDX-License-Identifier: MIT */
/* Finds a slow destination whose backlog is about to fill the outbox. */
#include "outbox/limit_lag.h"

#include <stdio.h>

#include "outbox/gauge.h"
#include "outbox/limit_store.h"

#define ALL_ROWS ROWS_PUT("")
#define ALL_BYTES POSTBAG__BYTES_PUT("")

/* Returns how much of another destination's `backlog` to drop, in rows or in bytes.
 * `lag` is how far that destination is behind ours, according to the saved
 * counters.
 *
 * The thresholds are fractions of the bulk limit, which is the part of `limit` that
 * bulk messages may use:
 * - Nothing is dropped until the backlog reaches 7/8 of the bulk limit.
 * - The backlog is then cut to 13/16, so that the next drop is not needed soon.
 * - Nothing is dropped if `lag` is less than half of the bulk limit.  The other
 *   destination may then just be draining the same backlog as ours. */
static int64_t excess(int64_t lag, int64_t backlog, uint32_t limit)
{
    int64_t bulk = postbag__bulk_part(limit);
    int64_t over = backlog - (bulk - bulk / 8);

    return limit == 0 || over < 0 || lag < bulk / 2 ? 0 : over + bulk / 16 + 1;
}

static int is_lagging(
    struct stmt *s, const struct limits *l, struct limit_lag *out)
{
    (void)snprintf(
        out->dest, sizeof(out->dest), "%s", postbag__col_string(s, 0));
    out->rows =
        excess(postbag__col_i64(s, 1), postbag__col_i64(s, 4), l->max_rows);
    out->bytes =
        excess(postbag__col_i64(s, 2), postbag__col_i64(s, 5), l->max_bytes);
    return postbag__col_i64(s, 3) && (out->rows > 0 || out->bytes > 0);
}

int postbag__limit_find_lag(
    struct db *db, const char *ours, struct limit_lag *out)
{
    struct limits l = {0};
    struct stmt s;
    int found = SQL_SELECT(db, &s,
        "SELECT t.dest, sum(m.settled_rows - t.settled_rows),"
        " sum(m.settled_bytes - t.settled_bytes),"
        " max(t.lane = 0 AND m.acked > t.acked"
        "  AND m.settled_rows > t.settled_rows),"
        " " ALL_ROWS " - sum(t.settled_rows),"
        " " ALL_BYTES " - sum(t.settled_bytes)"
        " FROM outbox_cursor t"
        " CROSS JOIN outbox_cursor m ON m.dest = ?1 AND m.lane = t.lane"
        " WHERE t.dest <> ?1 GROUP BY t.dest",
        SQL_TEXT(ours));
    int err = found == 1 ? postbag__limits_read(db, &l) : found;

    out->can_occur = l.drop_oldest && (l.max_rows != 0 || l.max_bytes != 0);
    if (err != POSTBAG_OK || !out->can_occur)
        found = err;
    while (found == 1 && !is_lagging(&s, &l, out))
        found = postbag__row(&s);
    postbag__finish(&s);
    return found;
}
