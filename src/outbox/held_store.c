/* SPDX-License-Identifier: MIT */
/* The SQL for the table outbox_held, which stores dead letters and the rows that
 * wait for a retry.  These rows are copies of log rows.  A refused message
 * therefore never prevents the deletion of old rows from the log. */
#include "outbox/held_store.h"

#include <string.h>

#include "base/utf8.h"
#include "outbox/discarded_store.h"
#include "outbox/oversize.h"
#include "outbox/receipt_store.h"

enum { MOST_DROPS = 256 };

static const uint8_t no_boot[16];
const struct due postbag__parked = {.boot = no_boot};

/* Expands to two SQL arguments, for the columns due_boot and due_ms.  Both are
 * NULL if `due` is NULL. */
#define SQL_DUE(due) \
    SQL_BLOB_IF((due) != NULL, (due)->boot, 16), \
        SQL_INT_IF((due) != NULL, (due)->ms)

/* ---- queries ---- */

int postbag__held_stats(const struct dest *d, struct held_stats *out)
{
    /* The table is usually empty.  Testing for that is quicker than computing the
     * sums. */
    int found = SQL_FIND(d->db, "SELECT 1 FROM outbox_held");

    if (found == 0)
        memset(out, 0, sizeof(*out));
    if (found != 1)
        return found;
    return SQL_GET(d->db,
        "SELECT (SELECT max(seq) FROM outbox_held WHERE dest = ?1),"
        " sum(held_rows), sum(held_bytes), sum(dead_rows), sum(dead_bytes),"
        " sum(replayed) FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(d->name), SQL_TO(&out->newest), SQL_TO(&out->live),
        SQL_TO(&out->live_bytes), SQL_TO(&out->dead), SQL_TO(&out->dead_bytes),
        SQL_TO(&out->replayed));
}

int postbag__held_count_copies(const struct dest *d, struct held_copies *out)
{
    return SQL_GET(d->db,
        "SELECT count(*), total(length(topic) + length(CAST(payload AS BLOB)))"
        " FROM outbox_held WHERE dest = ?1 AND " HELD_IS_REPLAY_COPY,
        SQL_TEXT(d->name), SQL_TO(&out->rows), SQL_TO(&out->bytes));
}

int postbag__held_exists(const struct dest *d, int64_t seq)
{
    return SQL_FIND(d->db,
        "SELECT 1 FROM outbox_held WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(d->name), SQL_INT(seq));
}

int postbag__held_info(const struct dest *d, int64_t seq, struct held_info *out)
{
    *out = (struct held_info){0};
    return SQL_FIND(d->db,
        "SELECT attempts, deaths, state <> 'dead',"
        " deaths = 0 AND " HELD_IS_PARKED ", " HELD_IS_LINK_SUSPECT
        ", " HELD_HAS_MET_OUTAGE ", " HELD_WAS_TURNED_DOWN
        " FROM outbox_held WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(d->name), SQL_INT(seq), SQL_TO(&out->attempts),
        SQL_TO(&out->crashes), SQL_TO(&out->is_live), SQL_TO(&out->is_parked),
        SQL_TO(&out->is_suspect), SQL_TO(&out->has_met_outage),
        SQL_TO(&out->was_turned_down));
}

int postbag__held_before(const struct dest *d, int64_t seq, uint32_t most)
{
    int64_t rows = 0;
    int err = SQL_GET(d->db,
        "SELECT count(*) FROM (SELECT 1 FROM outbox_held h"
        " JOIN outbox o ON o.seq = ?2"
        " WHERE h.dest = ?1 AND h.key = o.key AND h.key IS NOT NULL"
        " AND h.priority = o.priority AND h.state <> 'dead'"
        " AND h.seq < ?2 LIMIT ?3)",
        SQL_TEXT(d->name), SQL_INT(seq), SQL_INT(most), SQL_TO(&rows));

    return err == POSTBAG_OK ? (int)rows : err;
}

int postbag__held_select_key(const struct dest *d, struct stmt *s, int64_t seq)
{
    return SQL_SELECT(d->db, s,
        "SELECT seq, state = 'behind' FROM outbox_held"
        " INDEXED BY outbox_held_key WHERE dest = ?1 AND (key, priority) ="
        " (SELECT key, priority FROM outbox_held WHERE dest = ?1 AND seq = ?2)"
        " AND key IS NOT NULL AND state <> 'dead' ORDER BY seq",
        SQL_TEXT(d->name), SQL_INT(seq));
}

/* Estimates how many bytes a held row takes in the file beyond its topic and
 * payload.  The result is the average over the 16 newest held rows.
 *
 * In the query, 170 is the size in bytes of a row's fixed columns and index
 * entries.  The iif() term is the unused space at the end of a page, per row. */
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

/* ---- holding and rescheduling ---- */

/* Writes a printable copy of `error` to `out`, cut to the length that is stored.
 * Returns `out`, or NULL if `error` is NULL. */
static const char *printable(char out[HELD_ERROR_MAX + 1], const char *error)
{
    if (error == NULL)
        return NULL;
    postbag__printable(out, HELD_ERROR_MAX + 1, error);
    return out;
}

#define KEPT_COLUMNS OVERSIZE_ROW_COLUMNS("?10")

int postbag__held_hold(
    const struct dest *d, int64_t seq, const struct hold *hold, int64_t wall_ms)
{
    char text[HELD_ERROR_MAX + 1];
    /* A dead row is copied without its oversized columns.  Any other row may still
     * be sent, so it keeps all of its columns. */
    int omitted = strcmp(hold->state, "dead") == 0
                      ? postbag__oversize_mask(d->db, seq)
                      : 0;
    int err;

    if (omitted < 0)
        return omitted;
    err = SQL_RUN(d->db,
        "INSERT INTO outbox_held(dest, seq, state, attempts,"
        " due_boot, due_ms, error, held_ms, dead_ms, deaths, " ROW_COLUMNS ")"
        " SELECT ?1, seq, ?3, ?4, ?5, ?6, ?7, ?8,"
        " iif(?3 = 'dead', ?8, NULL), ?9, " KEPT_COLUMNS
        " FROM outbox WHERE seq = ?2 ON CONFLICT(dest, seq) DO NOTHING",
        SQL_TEXT(d->name), SQL_INT(seq), SQL_TEXT(hold->state),
        SQL_INT(hold->attempts), SQL_DUE(hold->due),
        SQL_TEXT(printable(text, hold->error)), SQL_INT(wall_ms),
        SQL_INT(hold->deaths), SQL_INT(omitted));
    if (err != POSTBAG_OK || !hold->is_outdated)
        return err;
    return SQL_RUN(d->db,
        "UPDATE outbox_held SET retain = 0 WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(d->name), SQL_INT(seq));
}

int postbag__held_reschedule(const struct dest *d, int64_t seq,
    const struct due *due, const char *error, enum attempts attempts)
{
    char text[HELD_ERROR_MAX + 1];

    return SQL_RUN(d->db,
        "UPDATE outbox_held SET due_boot = ?3, due_ms = ?4,"
        " error = ifnull(?5, error), attempts = iif(?7, 0, attempts + ?6),"
        " deaths = iif(?6, 0, deaths)"
        " WHERE dest = ?1 AND seq = ?2 AND (state = 'retry' OR NOT ?7)",
        SQL_TEXT(d->name), SQL_INT(seq), SQL_DUE(due),
        SQL_TEXT(printable(text, error)), SQL_INT(attempts == ATTEMPTS_COUNT),
        SQL_INT(attempts == ATTEMPTS_RESET));
}

/* ---- delivering, dropping and dead-lettering ---- */

/* The columns of a row that is being removed or dead-lettered. */
#define ENDING_ROW \
    " key, priority," \
    " length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB)), replay, " \
    "revived"
enum { KEY, LANE, BYTES, IS_REPLAY, IS_REVIVED };

/* Call this after `row` was removed or made dead, so that the next row with the
 * same key can be sent.  If the key's oldest remaining held row is in the state
 * 'behind', it becomes due at once. */
static int release_next(const struct dest *d, struct stmt *row)
{
    const char *key = postbag__col_text(row, KEY);

    if (key == NULL)
        return POSTBAG_OK;
    return SQL_RUN(d->db,
        "UPDATE outbox_held SET state = 'retry', due_boot = NULL,"
        " due_ms = NULL WHERE dest = ?1 AND state = 'behind' AND seq ="
        " (SELECT min(seq) FROM outbox_held WHERE dest = ?1 AND key = ?2"
        "  AND key IS NOT NULL AND priority = ?3 AND state <> 'dead')",
        SQL_TEXT(d->name), SQL_TEXT(key), SQL_INT(postbag__col_i64(row, LANE)));
}

int postbag__held_dead_letter(const struct dest *d, int64_t seq,
    const char *error, int64_t wall_ms, const struct due *again)
{
    char text[HELD_ERROR_MAX + 1];
    struct stmt row;
    int err = SQL_SELECT(d->db, &row,
        "UPDATE outbox_held SET state = 'dead',"
        " attempts = attempts + 1, error = ?3, dead_ms = ?4,"
        " due_boot = iif(revived, NULL, ?5), due_ms = iif(revived, NULL, ?6)"
        " WHERE dest = ?1 AND seq = ?2 RETURNING" ENDING_ROW,
        SQL_TEXT(d->name), SQL_INT(seq), SQL_TEXT(printable(text, error)),
        SQL_INT(wall_ms), SQL_DUE(again));

    if (err == 1)
        err = release_next(d, &row);
    postbag__finish(&row);
    return err;
}

/* Records the delivery time of a held row in outbox_late.  The usual table,
 * outbox_acks, records only when the cursor moved past a row.  A held row is
 * delivered later than that.
 *
 * Nothing is recorded in three cases, because no query could use the time:
 * - the row is no longer in the log;
 * - outbox_acks has no record that the cursor has reached the row;
 * - the row had already been delivered once. */
static int note_late(const struct dest *d, int64_t seq, int64_t wall_ms)
{
    return SQL_RUN(d->db,
        "INSERT INTO outbox_late(dest, lane, seq, at_ms, attempts)"
        " SELECT h.dest, h.priority, h.seq, ?3, h.attempts + 1"
        " FROM outbox_held h WHERE h.dest = ?1 AND h.seq = ?2 AND h.replay = 0"
        " AND EXISTS (SELECT 1 FROM outbox o WHERE o.seq = h.seq)"
        " AND EXISTS (SELECT 1 FROM outbox_acks a WHERE a.dest = h.dest"
        "  AND a.lane = h.priority AND a.upto >= h.seq)"
        " ON CONFLICT(dest, lane, seq) DO NOTHING",
        SQL_TEXT(d->name), SQL_INT(seq), SQL_INT(wall_ms));
}

static int record_drop(const struct dest *d, int64_t seq, struct stmt *row,
    const char *reason, int64_t wall_ms)
{
    const struct lost lost = {.lo = seq,
        .hi = seq,
        .n = 1,
        .bytes = postbag__col_i64(row, BYTES),
        .is_replay = postbag__col_i64(row, IS_REPLAY) != 0};
    int err = postbag__lost_note(d, &lost, reason, wall_ms);

    /* Discarding the copy that an operator's replay has made spares the original. */
    if (err == POSTBAG_OK && strcmp(reason, "discarded") == 0 &&
        (!lost.is_replay || postbag__col_i64(row, IS_REVIVED) != 0))
        err = postbag__discarded_note(d, seq, seq);
    /* With receipts, a trigger treats every deleted held row as delivered, and
     * copies it to outbox_owed to await a receipt.  This row was dropped, so
     * delete that copy. */
    if (err == POSTBAG_OK && postbag__has_receipts(d->db))
        err = postbag__receipt_forget(d, seq);
    return err;
}

int postbag__held_remove(
    const struct dest *d, int64_t seq, const char *loss, int64_t wall_ms)
{
    struct stmt row;
    int err = loss == NULL ? note_late(d, seq, wall_ms) : POSTBAG_OK;

    if (err != POSTBAG_OK)
        return err;
    /* A DELETE with RETURNING would stay open during the updates below.  SQLite's
     * statement journal would then outgrow its memory, and be written to the disk. */
    err = SQL_SELECT(d->db, &row,
        "SELECT" ENDING_ROW " FROM outbox_held WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(d->name), SQL_INT(seq));
    if (err == 1) {
        err = SQL_RUN(d->db,
            "DELETE FROM outbox_held WHERE dest = ?1 AND seq = ?2",
            SQL_TEXT(d->name), SQL_INT(seq));
        if (err == POSTBAG_OK)
            err = SQL_RUN(d->db,
                "UPDATE outbox_cursor SET delivered = delivered + (NOT ?3),"
                " dropped = dropped + ?3 WHERE dest = ?1 AND lane = ?2",
                SQL_TEXT(d->name), SQL_INT(postbag__col_i64(&row, LANE)),
                SQL_INT(loss != NULL));
        if (err == POSTBAG_OK && loss != NULL)
            err = record_drop(d, seq, &row, loss, wall_ms);
        if (err == POSTBAG_OK)
            err = release_next(d, &row);
    }
    postbag__finish(&row);
    return err;
}

int postbag__held_trim_dead(const struct dest *d, uint32_t max_rows,
    uint32_t max_bytes, int64_t wall_ms)
{
    for (int dropped = 0; dropped < MOST_DROPS; dropped++) {
        int64_t seq = 0;
        /* Find the oldest dead row at or below the saved cursor.  A row above the
         * cursor must not be dropped: after a restart, the relay would send it from
         * the log, and so count it twice.
         *
         * The subquery after LIMIT gives 0 once the dead rows are within max_rows
         * and max_bytes.  No row is found then, which ends the loop. */
        int err = SQL_FIND(d->db,
            "SELECT h.seq FROM outbox_held h JOIN outbox_cursor c"
            " ON c.dest = h.dest AND c.lane = h.priority AND c.acked >= h.seq"
            " WHERE h.dest = ?1 AND h.state = 'dead' ORDER BY h.seq"
            " LIMIT (SELECT total(dead_rows) > ?2 OR total(dead_bytes) > ?3"
            "  FROM outbox_cursor WHERE dest = ?1)",
            SQL_TEXT(d->name), SQL_INT(max_rows), SQL_INT(max_bytes),
            SQL_TO(&seq));

        if (err == 0)
            return dropped;
        if (err == 1)
            err = postbag__held_remove(d, seq, "dead_overflow", wall_ms);
        if (err != POSTBAG_OK)
            return err;
    }
    return MOST_DROPS;
}

/* ---- rows that are due ---- */

int postbag__held_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out)
{
    struct stmt s;
    int err = POSTBAG_OK;
    int found = SQL_SELECT(d->db, &s,
        "SELECT replay, " HELD_IS_REPLAY_COPY ", " ROW_COLUMNS
        " FROM outbox_held WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(d->name), SQL_INT(seq));

    out->is_damaged = 0;
    if (found == 1) {
        err = postbag__row_read(&s, 2, arena, out);
        out->seq = seq;
        out->is_replay = postbag__col_i64(&s, 0) != 0;
        out->is_replay_copy = postbag__col_i64(&s, 1) != 0;
    }
    postbag__finish(&s);
    return err == POSTBAG_OK ? found : err;
}

/* SQL: the rows of destination ?1 and lane ?2 that wait for a retry.  Each SELECT
 * below adds a condition on the due time.  Each condition selects one contiguous
 * range of the index on due times. */
#define RETRIES \
    " FROM outbox_held WHERE dest = ?1 AND state = 'retry' AND priority = ?2"

int postbag__held_due(const struct dest *d, int lane, int64_t skip,
    const struct due *now, int64_t *seq_out)
{
    /* clang-format off */
    return SQL_FIND(d->db,
        "SELECT seq" RETRIES " AND due_boot IS NULL UNION ALL"
        " SELECT seq" RETRIES " AND due_boot < ?3"
        "  AND " HELD_HAS_REAL_BOOT " UNION ALL"
        " SELECT seq" RETRIES " AND due_boot > ?3 UNION ALL"
        " SELECT seq" RETRIES " AND due_boot = ?3 AND due_ms > ?5 UNION ALL"
        " SELECT seq" RETRIES " AND due_boot = ?3 AND due_ms <= ?4"
        " LIMIT 1 OFFSET ?6",
        SQL_TEXT(d->name), SQL_INT(lane), SQL_BLOB(now->boot, 16),
        SQL_INT(now->ms), SQL_INT(now->furthest_ms), SQL_INT(skip),
        SQL_TO(seq_out));
    /* clang-format on */
}

int postbag__held_next_due(
    const struct dest *d, const struct due *now, int64_t *out)
{
    *out = INT64_MAX;
    for (int i = now->first_lane; i < POSTBAG__LANES && *out != 0; i++) {
        int64_t seq = 0;
        int found = postbag__held_due(d, i, 0, now, &seq);

        if (found == 1)
            *out = 0;
        if (found == 0)
            found = SQL_FIND(d->db,
                "SELECT due_ms" RETRIES " AND due_boot = ?3 AND due_ms < ?4"
                " ORDER BY due_ms",
                SQL_TEXT(d->name), SQL_INT(i), SQL_BLOB(now->boot, 16),
                SQL_INT(*out), SQL_TO(out));
        if (found < 0)
            return found;
    }
    return POSTBAG_OK;
}
