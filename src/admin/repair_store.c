/* SPDX-License-Identifier: MIT */
/* The SQL of an operator's repairs: requeue, discard and replay. */
#include "admin/repair_store.h"

#include "base/error.h"
#include "outbox/discarded_store.h"
#include "outbox/held_state.h"
#include "outbox/held_store.h"
#include "outbox/row.h"

/* One transaction requeues or replays about this many bytes. */
enum { STEP_BYTES = 128 * 1024, REPLAY_STEP_BYTES = 1024 * 1024 };

/* SQL condition that selects a held row by the id ?3, or by the seq ?2 if ?3 is
 * NULL.  The seq is tested with BETWEEN, so that SQLite can find it without a
 * scan. */
#define IS_CHOSEN \
    " (?3 IS NULL OR id = ?3) AND seq BETWEEN iif(?3 IS NULL, ?2, 0)" \
    " AND iif(?3 IS NULL, ?2, 0x7fffffffffffffff)"

/* ---- requeue ---- */

/* SQL that requeues held rows.  A row keeps its id and seq, and thus its place
 * among the held rows of its key.  Setting due_boot to NULL makes the row due at
 * once.  Only a dead row has its attempts reset.  We need not wake the relay,
 * because it notices the commit. */
#define REQUEUE \
    "UPDATE outbox_held SET state = 'retry'," \
    " attempts = iif(state = 'dead', 0, attempts)," \
    " deaths = iif(state = 'dead', 0, deaths)," \
    " due_boot = NULL, due_ms = NULL, dead_ms = NULL"
#define DEAD_AFTER " WHERE dest = ?1 AND state = 'dead' AND seq > ?2"

int postbag__requeue(struct db *db, const char *dest, int64_t seq,
    const struct postbag_id *id, int64_t *count)
{
    int err = SQL_RUN(db,
        REQUEUE " WHERE dest = ?1 AND state IN ('dead', 'retry') AND" IS_CHOSEN,
        SQL_TEXT(dest), SQL_INT(seq),
        SQL_BLOB_IF(id != NULL, id->b, sizeof(id->b)));

    if (err == POSTBAG_OK)
        *count += postbag__changes(db);
    return err;
}

int postbag__requeue_dead(
    struct db *db, const char *dest, int64_t *after, int64_t *count)
{
    int64_t start = *after;
    struct stmt s;
    int more = SQL_SELECT(db, &s,
        "SELECT seq, length(payload) FROM outbox_held" DEAD_AFTER
        " ORDER BY seq",
        SQL_TEXT(dest), SQL_INT(start));

    for (int64_t n = 0; more == 1 && n < STEP_BYTES; more = postbag__row(&s)) {
        *after = postbag__col_i64(&s, 0);
        n += postbag__col_i64(&s, 1) + HELD_ROW_BYTES;
    }
    postbag__finish(&s);
    int err = more < 0 ? more
                       : SQL_RUN(db, REQUEUE DEAD_AFTER " AND seq <= ?3",
                             SQL_TEXT(dest), SQL_INT(start), SQL_INT(*after));
    if (err != POSTBAG_OK)
        return err;
    *count += postbag__changes(db);
    return more;
}

/* ---- discard ---- */

/* Finds the held row to discard, by `id`, or by *seq if `id` is NULL.
 *
 * Returns EAGAIN if the cursor that is saved in the database has not passed the row
 * yet.  A restarted relay resumes at that cursor, so it would still send the
 * message from the log.  If we discarded the row, the message would then count both
 * as dropped and as delivered. */
static int find_discardable(
    struct db *db, const char *dest, const struct postbag_id *id, int64_t *seq)
{
    int64_t is_passed = 0;
    int found = SQL_FIND(db,
        "SELECT h.seq, h.seq <= c.acked FROM outbox_held h"
        " JOIN outbox_cursor c ON c.dest = h.dest AND c.lane = h.priority"
        " WHERE h.dest = ?1 AND" IS_CHOSEN,
        SQL_TEXT(dest), SQL_INT(*seq),
        SQL_BLOB_IF(id != NULL, id->b, sizeof(id->b)), SQL_TO(seq),
        SQL_TO(&is_passed));

    if (found != 1)
        return postbag__sql_require(
            db, found, "there is no such held or dead message");
    if (!is_passed)
        return postbag__fail(
            &db->fault, POSTBAG_EAGAIN, "an older message is not settled yet");
    return POSTBAG_OK;
}

/* Removes the held row, records it in outbox_lost, and counts it as dropped.
 * The next held row with the same key can then be sent. */
int postbag__discard(struct db *db, const char *dest, int64_t seq,
    const struct postbag_id *id, int64_t wall_ms)
{
    const struct dest d = {.db = db, .name = dest};
    int err = find_discardable(db, dest, id, &seq);

    return err == POSTBAG_OK
               ? postbag__held_remove(&d, seq, "discarded", wall_ms)
               : err;
}

/* ---- replay ---- */

/* SQL condition that is true if the log row `o` is to be replayed.  The row must be
 * within the requested bounds, and settled for the destination ?1.  Dropped and held
 * rows are excluded. */
#define IS_WANTED \
    " o.seq >= ?2 AND (?3 = 0 OR o.seq <= ?3)" \
    " AND (?4 = 0 OR o.created_ms >= ?4) AND (?5 = 0 OR o.created_ms <= ?5)" \
    " AND (o.dest IS NULL OR o.dest = ?1)" \
    " AND o.seq >= (SELECT first_seq FROM outbox_dest WHERE name = ?1)" \
    " AND o.seq <= (SELECT acked FROM outbox_cursor k WHERE k.dest = ?1" \
    "  AND k.lane = o.priority)" \
    " AND NOT EXISTS (SELECT 1 FROM outbox_held h WHERE h.dest = ?1" \
    "  AND h.seq = o.seq)" \
    " AND NOT " POSTBAG__ROW_IS_LOST " AND NOT " WAS_DISCARDED("o.seq")

/* The parameters of IS_WANTED. */
#define WANTED(w) \
    SQL_TEXT((w)->dest), SQL_INT((w)->from_seq), SQL_INT((w)->to_seq), \
        SQL_INT((w)->from_ms), SQL_INT((w)->to_ms)

/*
 * A replay queues a limited number of rows and bytes per call.  This sets *last to the
 * seq of the last row for this call, and *next to the seq of the first row for the
 * next call.  Each is 0 if there is no such row.
 */
static int find_end(struct db *db, const struct postbag_replay *which,
    int64_t *room, int64_t *last, int64_t *next)
{
    int64_t taken = 0;
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT o.seq, length(topic) + length(CAST(payload AS BLOB))"
        " FROM outbox o WHERE" IS_WANTED " ORDER BY o.seq LIMIT ?6",
        WANTED(which), SQL_INT(which->max_rows + 1));

    *last = 0;
    *next = 0;
    for (int64_t i = 0; err == 1; i++, err = postbag__row(&s)) {
        int64_t bytes = postbag__col_i64(&s, 1) + HELD_ROW_BYTES;

        if (i == which->max_rows || taken >= REPLAY_STEP_BYTES ||
            taken + bytes > *room) {
            *next = postbag__col_i64(&s, 0);
            break;
        }
        *last = postbag__col_i64(&s, 0);
        taken += bytes;
    }
    postbag__finish(&s);
    *room -= taken;
    return err < 0 ? err : POSTBAG_OK;
}

/* Copies settled rows to outbox_held, marked as replays.  The rules for held rows
 * then apply to them: order per key, attempts and dead letters.  The ledger has
 * already counted each row as delivered, and will count its copy too.  So each copy
 * is also added to the counter `replayed`, which keeps the ledger balanced. */
int postbag__replay(struct db *db, const struct postbag_replay *which,
    int64_t wall_ms, int64_t *room, int64_t *count_out, int64_t *next_out)
{
    struct postbag_replay part = *which;
    int err = postbag__discarded_create(db);

    *count_out = 0;
    if (err == POSTBAG_OK)
        err = find_end(db, which, room, &part.to_seq, next_out);
    if (err != POSTBAG_OK || part.to_seq == 0)
        return err;
    err = SQL_RUN(db,
        "UPDATE outbox_cursor AS c SET replayed = replayed"
        " + (SELECT count(*) FROM outbox o WHERE o.priority = c.lane"
        " AND" IS_WANTED ") WHERE dest = ?1",
        WANTED(&part));
    if (err == POSTBAG_OK) /* due_boot stays NULL, which means due at once */
        err = SQL_RUN(db,
            "INSERT INTO outbox_held(dest, seq, state, held_ms, replay,"
            " " ROW_COLUMNS ") SELECT ?1, seq, 'retry', ?6, 1, " ROW_COLUMNS
            " FROM outbox o WHERE" IS_WANTED,
            WANTED(&part), SQL_INT(wall_ms));
    if (err != POSTBAG_OK)
        return err;
    *count_out = postbag__changes(db);
    /* The broker may have a newer retained value by now. */
    return SQL_RUN(db,
        "UPDATE outbox_held SET retain = 0 WHERE dest = ?1 AND seq BETWEEN ?2 "
        "AND ?3"
        " AND retain AND " HELD_IS_REPLAY_COPY,
        SQL_TEXT(part.dest), SQL_INT(part.from_seq), SQL_INT(part.to_seq));
}
