/* SPDX-License-Identifier: MIT */
#include "outbox/parked_store.h"

int postbag__parked_range(
    const struct dest *d, int lane, int64_t *first, int64_t *last)
{
    int found = SQL_FIND(d->db, "SELECT min(seq)" HELD_PARKED_ROWS,
        SQL_TEXT(d->name), SQL_INT(lane), SQL_TO(first));

    if (found == 1)
        found = SQL_FIND(d->db, "SELECT max(seq)" HELD_PARKED_ROWS,
            SQL_TEXT(d->name), SQL_INT(lane), SQL_TO(last));
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__count_refused(const struct dest *d, int most, int64_t since_ms)
{
    int64_t count = 0;
    int err;

    for (int i = 0; i < POSTBAG__LANES; i++) {
        err = SQL_FIND(
            d->db, "SELECT 1" HELD_PARKED_ROWS, SQL_TEXT(d->name), SQL_INT(i));
        if (err != 0)
            return err < 0 ? err : most;
    }
    err = SQL_GET(d->db,
        "SELECT min(count(*), ?2) FROM (SELECT error FROM (SELECT error"
        " FROM outbox_held WHERE dest = ?1 AND state = 'retry' LIMIT ?2)"
        " UNION ALL SELECT error FROM (SELECT error, dead_ms FROM outbox_held"
        " WHERE dest = ?1 AND state = 'dead' ORDER BY seq DESC LIMIT ?2)"
        " WHERE dead_ms >= ?3) WHERE " HELD_WAS_REFUSED_THOUGH_VALID,
        SQL_TEXT(d->name), SQL_INT(most), SQL_INT(since_ms), SQL_TO(&count));
    return err == POSTBAG_OK ? (int)count : err;
}

int postbag__oldest_waiting(const struct dest *d, int is_urgent, int64_t *seq)
{
    return SQL_FIND(d->db,
        "SELECT seq FROM outbox_held h CROSS JOIN outbox_cursor c"
        " WHERE h.dest = ?1 AND seq > ?2 AND state <> 'dead' AND NOT replay"
        " AND c.dest = ?1 AND lane = priority AND seq <= acked"
        " AND (priority > 0) = ?3 ORDER BY seq",
        SQL_TEXT(d->name), SQL_INT(*seq), SQL_INT(is_urgent), SQL_TO(seq));
}

/* 170 bytes are the other columns and the indexes.  The second term is the
 * unused end of a page. */
int postbag__held_row_overhead(
    const struct dest *d, int64_t page_size, int64_t *out)
{
    return SQL_GET(d->db,
        "SELECT avg(more + iif(n < ?2, ?2 / (?2 / n) - n, ?2 / 2)) FROM"
        " (SELECT more, more + bytes AS n FROM"
        " (SELECT length(topic) + length(payload) AS bytes,"
        " 170 + length(printf('%s%s%s%s%s%s%s',"
        " key, key, type, content_type, headers, coalesce, error)) AS more"
        " FROM outbox_held WHERE dest = ?1 ORDER BY seq DESC LIMIT 16))",
        SQL_TEXT(d->name), SQL_INT(page_size), SQL_TO(out));
}
