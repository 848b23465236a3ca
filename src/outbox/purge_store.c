/* SPDX-License-Identifier: MIT */
/*
 * Deletes settled rows from the log; purge_store.h has the rules.
 *
 * For each lane, the purge finds the highest seq that may be deleted.  It then
 * deletes rows from the oldest on, at most max_rows for all lanes together.  Urgent
 * rows are found through their index.  Bulk rows have no index, so they are found
 * by scanning the log.
 *
 * maintenance/purger.c and admin/admin.c call this code.  Each calls it on the
 * thread that uses its database connection.
 */
#include "outbox/purge_store.h"

#include "base/lesser.h"
#include "outbox/discarded_store.h"
#include "outbox/gauge.h"
#include "schema/fragments.h"
#include "schema/receipt_schema.h"

enum {
    LANES = 4,
    FEW = 8, /* the most rows that one DELETE removes */
    /* The most entries of outbox_acks that one step reads for each destination. */
    ENTRIES = 256
};

/* Finds an upper bound for all lanes: no row above the seq *end may be deleted. */
static int find_end(struct db *db, int64_t *end)
{
    int64_t newest;
    int64_t counted;
    int err =
        SQL_GET(db, "SELECT ifnull(max(seq), 0) FROM outbox", SQL_TO(&newest));

    if (err == POSTBAG_OK)
        err = SQL_GET(
            db, "SELECT ifnull(max(seq), 0) FROM outbox_sum", SQL_TO(&counted));
    if (err == POSTBAG_OK)
        *end = counted < newest ? counted : newest - 1;
    return err;
}

/*
 * Finds the highest seq of the lane that every destination settled at least keep_ms
 * ago.  A destination without recorded times is left out, because its relay keeps
 * nothing.
 *
 * outbox_acks records when rows were settled.  Its entries are in order of age, so
 * only the oldest few are read.  An entry is old enough in these cases:
 * - It is from this boot, and CLOCK_BOOTTIME has since advanced by keep_ms.
 * - It is from an earlier boot, and the uptime is at least keep_ms.
 * - It is from an earlier boot, and the wall clock has since advanced by keep_ms.
 *   This counts only if the wall clock was set when the entry was written.
 */
static int find_expired(struct db *db, const struct purge *p, int lane,
    const struct moment *now, int64_t *limit)
{
    return SQL_GET(db,
        "SELECT ifnull(min(max(d.first_seq - 1, min(ifnull(c.acked, 0),"
        "  ifnull((SELECT max(upto) FROM"
        "   (SELECT upto, at_ms, boot, mono_ms FROM outbox_acks a"
        "     WHERE a.dest = d.name AND a.lane = ?1 AND a.upto > ?2"
        "     ORDER BY a.upto LIMIT ?3)"
        "   WHERE iif(boot IS ?4, ?5 - mono_ms >= ?6,"
        "    ?5 >= ?6 OR at_ms BETWEEN ?7 AND ?8 - ?6)), 0)))),"
        " iif(?9, 1 << 62, (SELECT min(first_seq) - 1 FROM outbox_dest)))"
        " FROM outbox_dest d LEFT JOIN outbox_cursor c"
        "  ON c.dest = d.name AND c.lane = ?1 WHERE EXISTS (SELECT 1"
        "  FROM outbox_acks WHERE dest = d.name AND lane = ?1 AND upto > ?2)",
        SQL_INT(lane), SQL_INT(p->from[lane]), SQL_INT(ENTRIES),
        SQL_BLOB(now->boot, sizeof(now->boot)), SQL_INT(now->mono_ms),
        SQL_INT(p->keep_ms), SQL_INT(POSTBAG_CLOCK_IS_SET_MS),
        SQL_INT(now->wall_ms), SQL_INT(p->keeps_for_others), SQL_TO(limit));
}

/* Finds the seq up to which every destination has settled the lane. */
static int find_settled(struct db *db, int lane, int64_t *limit)
{
    return SQL_GET(db,
        "SELECT ifnull(min(max(ifnull(c.acked, 0), d.first_seq - 1)), 0)"
        " FROM outbox_dest d LEFT JOIN outbox_cursor c"
        "  ON c.dest = d.name AND c.lane = ?1",
        SQL_INT(lane), SQL_TO(limit));
}

/* Lowers *limit, the highest seq to delete, so that no row is deleted while it
 * awaits a receipt for any destination. */
static int keep_unconfirmed(
    struct db *db, struct purge *p, int lane, int64_t *limit)
{
    int64_t wanted = *limit;
    int err = SQL_GET(db,
        "SELECT ifnull(min(confirmed), ?2) FROM outbox_receipt"
        " WHERE lane = ?1 AND confirmed < ?2",
        SQL_INT(lane), SQL_INT(wanted), SQL_TO(limit));

    p->awaits_receipts |=
        wanted - *limit >= (p->takes_newest ? 1 : (int64_t)p->max_rows);
    return err;
}

/* Finds the highest seq of the lane that may be deleted. */
static int find_limit(struct db *db, const struct purge *p, int lane,
    const struct moment *now, int64_t *limit)
{
    int64_t settled = 0;
    int err = find_settled(db, lane, &settled);

    *limit = settled;
    if (err == POSTBAG_OK && p->keep_ms > 0)
        err = find_expired(db, p, lane, now, limit);
    *limit = lesser(*limit, settled - p->keep_rows);
    return err;
}

/* SQLite uses the partial index of urgent rows only if the query contains the
 * literal text "priority > 0".  Bulk rows have no index, so their statements walk
 * the log. */
#define IN_URGENT_LANE " AND priority > 0 AND priority = ?4"

/* Finds the next rows to examine, up to the seq `limit`.  Sets *found to their
 * number, at most p->max_rows - p->deleted.  Sets *last to their highest seq. */
static int find_next(struct db *db, const struct purge *p, int lane,
    int64_t limit, int64_t *last, int64_t *found)
{
    int64_t most = (int64_t)p->max_rows - p->deleted;

    if (lane == 0)
        return SQL_GET(db,
            "SELECT ifnull(max(seq), 0), count(*) FROM (SELECT seq FROM outbox"
            " WHERE seq > ?1 AND seq <= ?2 ORDER BY seq LIMIT ?3)",
            SQL_INT(p->from[lane]), SQL_INT(limit), SQL_INT(most), SQL_TO(last),
            SQL_TO(found));
    return SQL_GET(db,
        "SELECT ifnull(max(seq), 0), count(*) FROM (SELECT seq FROM outbox"
        " WHERE seq > ?1 AND seq <= ?2" IN_URGENT_LANE
        " ORDER BY seq LIMIT ?3)",
        SQL_INT(p->from[lane]), SQL_INT(limit), SQL_INT(most), SQL_INT(lane),
        SQL_TO(last), SQL_TO(found));
}

/* The log also has the rows that were held or dropped instead of delivered. */
/* clang-format off */
#define COUNT_DELIVERED(in_lane) \
    "SELECT count(*) FROM outbox o WHERE seq > ?1 AND seq <= ?2" in_lane \
    " AND EXISTS (SELECT 1 FROM outbox_dest d" \
    "  WHERE NOT " POSTBAG__ROW_IS_PASSED \
    "  AND NOT EXISTS (SELECT 1 FROM outbox_held h" \
    "   WHERE h.dest = d.name AND h.seq = o.seq)" \
    "  AND NOT " POSTBAG__ROW_IS_LOST_FOR("d.name") ")"
/* clang-format on */

/* Adds the lane's rows up to the seq `upto` that reached any destination. */
static int count_delivered(
    struct db *db, struct purge *p, int lane, int64_t upto)
{
    int64_t rows = 0;
    int err;

    if (lane == 0)
        err = SQL_GET(db, COUNT_DELIVERED(" AND priority = 0"),
            SQL_INT(p->from[lane]), SQL_INT(upto), SQL_TO(&rows));
    else
        err =
            SQL_GET(db, COUNT_DELIVERED(" AND priority > 0 AND priority = ?3"),
                SQL_INT(p->from[lane]), SQL_INT(upto), SQL_INT(lane),
                SQL_TO(&rows));
    p->delivered += rows;
    return err;
}

/* Deletes the first FEW rows of a lane in (after, upto]. */
static int delete_few(struct db *db, int lane, int64_t after, int64_t upto)
{
    if (lane == 0)
        return SQL_RUN(db,
            "DELETE FROM outbox WHERE seq > ?1 AND seq <= (SELECT max(seq) FROM"
            " (SELECT seq FROM outbox WHERE seq > ?1 AND seq <= ?2"
            "  AND priority = 0 ORDER BY seq LIMIT ?3)) AND priority = 0",
            SQL_INT(after), SQL_INT(upto), SQL_INT(FEW));
    return SQL_RUN(db,
        "DELETE FROM outbox WHERE seq > ?1 AND seq <= (SELECT max(seq) FROM"
        " (SELECT seq FROM outbox WHERE seq > ?1 AND seq <= ?2" IN_URGENT_LANE
        "  ORDER BY seq LIMIT ?3))" IN_URGENT_LANE,
        SQL_INT(after), SQL_INT(upto), SQL_INT(FEW), SQL_INT(lane));
}

/*
 * Deletes the rows in groups of FEW, to keep SQLite from needing a temporary file.
 * The disk for that file may be full or read-only.
 *
 * SQLite copies each page that a statement changes, so that it can undo the
 * statement.  It moves the copies to a temporary file once they exceed 64 KiB.  FEW
 * rows stay below that size, even if each row changes a page of 4 KiB.
 */
static int delete_rows(
    struct db *db, struct purge *p, int lane, int64_t upto, int64_t count)
{
    int err = POSTBAG_OK;

    for (; count > 0 && err == POSTBAG_OK; count -= FEW) {
        err = delete_few(db, lane, p->from[lane], upto);
        if (err == POSTBAG_OK)
            p->deleted += postbag__changes(db);
    }
    return err;
}

/* Deletes the delivery times of the rows that have been purged. */
static int delete_times(struct db *db, const struct purge *p, int lane)
{
    int err = SQL_RUN(db,
        "DELETE FROM outbox_acks WHERE dest IN (SELECT name FROM outbox_dest)"
        " AND lane = ?1 AND upto <= ?2",
        SQL_INT(lane), SQL_INT(p->from[lane]));

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db,
        "DELETE FROM outbox_late WHERE dest IN (SELECT name FROM outbox_dest)"
        " AND lane = ?1 AND seq <= ?2",
        SQL_INT(lane), SQL_INT(p->from[lane]));
}

static int purge_lane(struct db *db, struct purge *p, int lane, int64_t limit)
{
    int64_t budget = (int64_t)p->max_rows - p->deleted;
    int64_t last = 0;
    int64_t found = 0;
    int err;

    if (limit <= p->from[lane])
        return POSTBAG_OK;
    /*
     * Set p->more if there may be more rows to delete.  That is so in two cases:
     * - This call has already deleted max_rows rows.
     * - keep_ms is set.  `limit` then comes from only the oldest entries of
     *   outbox_acks, so rows beyond `limit` may be old enough too.
     */
    p->more = p->more || p->keep_ms > 0 || budget <= 0;
    if (budget <= 0)
        return POSTBAG_OK;
    err = find_next(db, p, lane, limit, &last, &found);
    if (err == POSTBAG_OK && found >= budget) {
        limit = last;
        p->more = 1;
    }
    if (err == POSTBAG_OK && found > 0 && p->is_early)
        err = count_delivered(db, p, lane, limit);
    if (err == POSTBAG_OK && found > 0)
        err = delete_rows(db, p, lane, limit, found);
    if (err != POSTBAG_OK)
        return err;
    p->from[lane] = limit;
    return delete_times(db, p, lane);
}

/* Deletes the entries of outbox_sum that are no longer needed.  Each entry is a
 * running total of the bytes that were put up to some seq.  Sums over the log
 * start from the last entry at or before the log's oldest row.  All entries
 * before that one can go. */
static int delete_sums(struct db *db, struct purge *p)
{
    int err = SQL_RUN(db,
        "DELETE FROM outbox_sum WHERE seq IN (SELECT seq FROM outbox_sum"
        " WHERE seq < (SELECT max(seq) FROM outbox_sum"
        "  WHERE seq <= (SELECT min(seq) FROM outbox))"
        " ORDER BY seq LIMIT ?1)",
        SQL_INT(p->max_rows));

    if (err == POSTBAG_OK && postbag__changes(db) >= (int64_t)p->max_rows)
        p->more = 1;
    return err;
}

/* Lets the purge reach the seq `wanted`.  Each entry of outbox_sum holds the total
 * bytes put up to some seq, and the purge cannot delete rows beyond the newest
 * entry's seq.  If that seq is below `wanted`, this function adds a new entry, as
 * the trigger outbox_total does. */
static int write_total(struct db *db, int64_t wanted)
{
    /* clang-format off */
    return SQL_RUN(db,
        "INSERT INTO outbox_sum SELECT seq, " POSTBAG__BYTES_PUT("")
        " FROM (SELECT max(seq) AS seq FROM outbox)"
        " WHERE min(seq - 1, ?1) > (SELECT max(seq) FROM outbox_sum)",
        SQL_INT(wanted));
    /* clang-format on */
}

static int find_limits(
    struct db *db, struct purge *p, const struct moment *now, int64_t *limits)
{
    int has_receipts = postbag__has_receipts(db);
    int64_t highest = 0;
    int64_t end = 0;
    int err = POSTBAG_OK;

    for (int lane = 0; lane < LANES && err == POSTBAG_OK; lane++) {
        err = find_limit(db, p, lane, now, &limits[lane]);
        if (err == POSTBAG_OK && has_receipts)
            err = keep_unconfirmed(db, p, lane, &limits[lane]);
        highest = greater(highest, limits[lane]);
    }
    if (err == POSTBAG_OK && p->takes_newest)
        err = write_total(db, highest);
    if (err == POSTBAG_OK)
        err = find_end(db, &end);
    for (int lane = 0; lane < LANES; lane++)
        limits[lane] = lesser(limits[lane], end);
    return err;
}

/* Lowers the limits, so that no lane loses rows while another keeps older ones. */
static int limit_to_oldest(struct db *db, struct purge *p, int64_t *limits)
{
    for (int lane = 0; lane < LANES; lane++) {
        int64_t last = 0;
        int64_t found = 0;
        int err = find_next(db, p, lane, limits[lane], &last, &found);

        if (err != POSTBAG_OK)
            return err;
        for (int i = 0; i < LANES && found >= p->max_rows; i++)
            limits[i] = lesser(limits[i], last);
    }
    return POSTBAG_OK;
}

int postbag__purge(struct db *db, struct purge *p, const struct moment *now)
{
    int64_t limits[LANES] = {0};
    int err;

    p->awaits_receipts = 0;
    p->deleted = p->delivered = 0;
    p->more = 0;
    err = find_limits(db, p, now, limits);
    if (err == POSTBAG_OK && p->is_early)
        err = limit_to_oldest(db, p, limits);
    for (int lane = LANES - 1; lane >= 0 && err == POSTBAG_OK; lane--)
        err = purge_lane(db, p, lane, limits[lane]);
    if (err == POSTBAG_OK && p->deleted > 0)
        err = postbag__discarded_trim(db);
    return err == POSTBAG_OK ? delete_sums(db, p) : err;
}

int postbag__purge_kept_bytes(struct db *db, int64_t *out)
{
    /* clang-format off */
    return SQL_GET(db,
        "SELECT max(0, " SETTLED("", "settled_bytes")
        " - (SELECT bytes FROM outbox_sum ORDER BY seq LIMIT 1))",
        SQL_TO(out));
    /* clang-format on */
}
