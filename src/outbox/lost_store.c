/* SPDX-License-Identifier: MIT */
/*
 * Implements lost_store.h.  Any thread may call these functions, on its own
 * connection.  Three facts about the table outbox_lost shape the code:
 * - Its key begins with the destination and the last seq of the entry's range.
 *   So one index seek finds the range to extend, or the range that contains a
 *   row.
 * - The sum of its column n must equal the ledger's count of dropped rows.  So
 *   recording a range a second time adds to the existing entry's n, and does not
 *   overwrite it.
 * - Its size is limited by triggers and not by this code.  That is because, with
 *   drop_oldest, a put by any program can add entries.
 */
#include "outbox/lost_store.h"

#include "base/lesser.h"

#define TOO_WIDE \
    "FROM outbox_lost WHERE dest = ?1 AND " POSTBAG__LOST_IS_TOO_WIDE

/* ---- the limit on the number of entries that list seqs ---- */

#define FROM_EXACT " FROM outbox_lost WHERE dest = ?1 AND exact"
#define OLDEST " ORDER BY hi, lo, reason LIMIT 1"
/* SQL condition: this entry's seqs matter little, because its rows are either gone
 * from the log ('limit') or replaced by newer rows ('coalesced').  When
 * outbox_lost is full, such entries are the first to be merged into a summary,
 * which lists no seqs. */
#define IS_EXPENDABLE "reason IN ('limit', 'coalesced')"
#define KEY "dest, hi, lo, reason, exact"

/* Returns 1 if outbox_lost is full and its oldest entry is still needed.  The next
 * insert would then make a trigger merge that entry into a summary, which lists no
 * seqs.
 *
 * An entry is needed while one of its dropped rows is still in the log, unless the
 * entry IS_EXPENDABLE.  Without the entry's seqs, that row would be shown as
 * published. */
static int is_needed_entry_next(const struct dest *d)
{
    return SQL_FIND(d->db,
        "SELECT 1 FROM outbox_cursor WHERE dest = ?1 AND lane = 0"
        " AND losses >= ?2 AND (SELECT NOT " IS_EXPENDABLE " AND EXISTS"
        " (SELECT 1 FROM outbox WHERE seq BETWEEN lo AND hi)" FROM_EXACT OLDEST
        ")",
        SQL_TEXT(d->name), SQL_INT(POSTBAG__LOST_MOST));
}

/* Merges the oldest entry with the reason 'limit' or 'coalesced' into that
 * reason's summary entry.  Returns 1, 0 if there is no such entry, or an error. */
static int summarize_expendable(const struct dest *d)
{
    int err = SQL_RUN(d->db,
        "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)"
        " SELECT dest, lo, hi, n, bytes, reason, at_ms, 0" FROM_EXACT
        " AND " IS_EXPENDABLE OLDEST DROP_MERGE,
        SQL_TEXT(d->name));

    if (err != POSTBAG_OK || postbag__changes(d->db) == 0)
        return err;
    err = SQL_RUN(d->db,
        "DELETE FROM outbox_lost WHERE (" KEY ") = (SELECT " KEY FROM_EXACT
        " AND " IS_EXPENDABLE OLDEST ")",
        SQL_TEXT(d->name));
    return err == POSTBAG_OK ? 1 : err;
}

/* Makes room in outbox_lost by joining the oldest two entries that share a reason.
 * The joined range also includes the seqs between the two old ranges. */
static int join_oldest(const struct dest *d)
{
    int64_t older = 0;
    int64_t newer = 0;
    int err = SQL_FIND(d->db,
        "SELECT a.hi, b.hi FROM outbox_lost a CROSS JOIN outbox_lost b"
        " ON b.dest = ?1 AND b.hi > a.hi AND b.lo > a.hi AND b.exact"
        " AND b.reason = a.reason WHERE a.dest = ?1 AND a.exact"
        " ORDER BY a.hi, a.lo, a.reason, a.exact, b.hi LIMIT 1",
        SQL_TEXT(d->name), SQL_TO(&older), SQL_TO(&newer));

    if (err != 1)
        return err;
    err = SQL_RUN(d->db,
        "UPDATE outbox_lost AS b SET lo = a.lo, n = b.n + a.n,"
        " bytes = b.bytes + a.bytes, at_ms = max(b.at_ms, a.at_ms)"
        " FROM (SELECT *" FROM_EXACT " AND hi = ?2" OLDEST ") a"
        " WHERE b.dest = ?1 AND b.hi = ?3 AND b.lo > ?2 AND b.exact"
        " AND b.reason = a.reason",
        SQL_TEXT(d->name), SQL_INT(older), SQL_INT(newer));
    if (err != POSTBAG_OK || postbag__changes(d->db) == 0)
        return err;
    return SQL_RUN(d->db,
        "DELETE FROM outbox_lost WHERE (" KEY ") = (SELECT " KEY FROM_EXACT
        " AND hi = ?2" OLDEST ")",
        SQL_TEXT(d->name), SQL_INT(older));
}

/* When outbox_lost is full, an insert pushes out the oldest entry.  If that entry
 * is still needed, this function saves it by making room in another way.
 *
 * If the log turns out to be damaged during the check, the function does nothing
 * and returns OK, so that the caller can still record its drop. */
static int make_room(const struct dest *d)
{
    int err = is_needed_entry_next(d);

    if (err != 1)
        return err == POSTBAG_ECORRUPT ? POSTBAG_OK : err;
    err = summarize_expendable(d);
    if (err == 0)
        err = join_oldest(d);
    return err < 0 ? err : POSTBAG_OK;
}

/* ---- recording ---- */

static int insert(const struct dest *d, const struct lost *lost,
    const char *reason, int64_t at_ms, int is_exact)
{
    int err = is_exact ? make_room(d) : POSTBAG_OK;

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(d->db,
        "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)"
        " VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)" DROP_MERGE,
        SQL_TEXT(d->name), SQL_INT(lost->lo), SQL_INT(lost->hi),
        SQL_INT(lost->n), SQL_INT(lost->bytes), SQL_TEXT(reason),
        SQL_INT(at_ms), SQL_INT(is_exact));
}

int postbag__lost_note(const struct dest *d, const struct lost *lost,
    const char *reason, int64_t at_ms)
{
    int is_exact = !lost->is_replay && lost->n == lost->hi - lost->lo + 1;
    int err = SQL_RUN(d->db,
        "UPDATE outbox_lost SET hi = ?3, n = n + ?4, bytes = bytes + ?5,"
        " at_ms = ?7 WHERE dest = ?1 AND hi = ?2 - 1 AND reason = ?6"
        " AND exact AND n > hi - lo AND ?8",
        SQL_TEXT(d->name), SQL_INT(lost->lo), SQL_INT(lost->hi),
        SQL_INT(lost->n), SQL_INT(lost->bytes), SQL_TEXT(reason),
        SQL_INT(at_ms), SQL_INT(is_exact));

    if (err != POSTBAG_OK || postbag__changes(d->db) != 0)
        return err;
    return insert(d, lost, reason, at_ms, is_exact);
}

int postbag__lost_note_range(const struct dest *d, const struct lost *lost,
    const char *reason, int64_t at_ms)
{
    return insert(d, lost, reason, at_ms, 1);
}

#define OF_SUMMARY " WHERE dest = ?1 AND reason = ?2 AND NOT exact"

/* Subtracts cover->n rows from the summary entry of `reason`.  If that leaves no
 * rows, the entry is deleted and its bytes go to cover->bytes. */
static int take_from_summary(const struct dest *d, const char *reason,
    struct lost *cover, int64_t *at_ms)
{
    int err = SQL_GET(d->db,
        "SELECT iif(n = ?3, bytes, 0), at_ms FROM outbox_lost" OF_SUMMARY,
        SQL_TEXT(d->name), SQL_TEXT(reason), SQL_INT(cover->n),
        SQL_TO(&cover->bytes), SQL_TO(at_ms));

    if (err == POSTBAG_OK)
        err = SQL_RUN(d->db, "UPDATE outbox_lost SET n = n - ?3" OF_SUMMARY,
            SQL_TEXT(d->name), SQL_TEXT(reason), SQL_INT(cover->n));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(d->db, "DELETE FROM outbox_lost" OF_SUMMARY " AND n = 0",
        SQL_TEXT(d->name), SQL_TEXT(reason));
}

int postbag__lost_cover(const struct dest *d, const char *reason, int64_t n)
{
    struct lost cover = {0};
    int64_t at_ms = 0;
    int err = SQL_GET(d->db,
        "SELECT min(o.seq), max(o.seq)" POSTBAG__LOST_FROM_PUBLISHED,
        SQL_TEXT(d->name), SQL_TO(&cover.lo), SQL_TO(&cover.hi));

    if (err != POSTBAG_OK || cover.lo <= 0 || n <= 0)
        return err;
    /* Keep cover.n below the number of seqs in the range.  If the two were equal,
     * the entry would claim that every row in the range was dropped. */
    if (cover.lo == cover.hi && cover.lo > 1)
        cover.lo--;
    cover.n = lesser(n, greater(cover.hi - cover.lo, 1));
    err = take_from_summary(d, reason, &cover, &at_ms);
    return err == POSTBAG_OK ? insert(d, &cover, reason, at_ms, 1) : err;
}

/* ---- wrong entries from the drop_oldest trigger of earlier releases ---- */

/* If the query meets a damaged page, this function returns 0, as if all entries
 * were correct.  Returning ECORRUPT would keep the relay from starting or from
 * saving its cursor. */
int postbag__lost_is_too_wide(const struct dest *d, int64_t after, int64_t upto)
{
    int found =
        SQL_FIND(d->db, "SELECT 1 " TOO_WIDE " AND hi > ?2 AND lo <= ?3",
            SQL_TEXT(d->name), SQL_INT(after), SQL_INT(upto));

    return found == POSTBAG_ECORRUPT ? 0 : found;
}

int postbag__lost_correct(const struct dest *d)
{
    int err = SQL_RUN(d->db,
        "INSERT INTO outbox_lost(dest, lo, hi, n, bytes, reason, at_ms, exact)"
        " SELECT dest, lo, hi, n, bytes, reason, at_ms, 0 " TOO_WIDE DROP_MERGE,
        SQL_TEXT(d->name));

    return err == POSTBAG_OK
               ? SQL_RUN(d->db, "DELETE " TOO_WIDE, SQL_TEXT(d->name))
               : err;
}
