/* SPDX-License-Identifier: MIT */
/* Corrects a destination's counters after rows were lost or cursors were moved. */
#include "outbox/ledger.h"

#include "base/lesser.h"
#include "outbox/lost_store.h"

void postbag__gaps_add(struct gaps *g, int64_t lo, int64_t hi)
{
    if (g->count == 0 ||
        (g->count < GAPS_MOST && g->list[g->count - 1].hi + 1 < lo))
        g->list[g->count++].lo = lo;
    g->list[g->count - 1].hi = hi;
}

#define NEWEST "(SELECT ifnull(max(seq), 0) FROM outbox)"
#define SIZE "length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB))"

/* Moves each cursor that is beyond the end of the log back to that end.  Such a
 * cursor would skip the next messages that are put. */
static int limit_cursors(const struct dest *dest)
{
    return SQL_RUN(dest->db,
        "UPDATE outbox_cursor SET acked = min(acked, " NEWEST "),"
        " sent_hi = max(sent_hi, min(acked, " NEWEST ")) WHERE dest = ?1",
        SQL_TEXT(dest->name));
}

int postbag__ledger_limit_overtaken(struct db *db)
{
    int found = SQL_FIND(
        db, "SELECT 1 FROM sqlite_schema WHERE name = 'outbox_overtaken'");

    if (found != 1)
        return found;
    return SQL_RUN(db,
        "UPDATE outbox_overtaken SET seq = " NEWEST " + 1 WHERE seq > " NEWEST);
}

static int recount_held(const struct dest *dest)
{
    return SQL_RUN(dest->db,
        "UPDATE outbox_cursor"
        " SET (held_rows, held_bytes, dead_rows, dead_bytes) ="
        " (SELECT count(*) FILTER (WHERE state <> 'dead'),"
        "  ifnull(sum(" SIZE ") FILTER (WHERE state <> 'dead'), 0),"
        "  count(*) FILTER (WHERE state = 'dead'),"
        "  ifnull(sum(" SIZE ") FILTER (WHERE state = 'dead'), 0)"
        "  FROM outbox_held WHERE dest = ?1 AND priority = lane)"
        " WHERE dest = ?1",
        SQL_TEXT(dest->name));
}

/* A row in the state 'behind' waits for an older held row of its key.  This
 * function makes the row due if that older row is gone or dead. */
static int release_held(const struct dest *dest)
{
    return SQL_RUN(dest->db,
        "UPDATE outbox_held AS h SET state = 'retry', due_boot = NULL,"
        " due_ms = NULL WHERE dest = ?1 AND state = 'behind' AND NOT EXISTS"
        " (SELECT 1 FROM outbox_held e WHERE e.dest = ?1 AND e.key = h.key"
        "  AND e.priority = h.priority AND e.seq < h.seq"
        "  AND e.state <> 'dead')",
        SQL_TEXT(dest->name));
}

/* The rows and bytes that the counters do not account for. */
struct deficit {
    /* The rows and bytes that are missing from the log.  The values are negative if
     * the log has more pending rows than expected, because a cursor was moved
     * back. */
    int64_t rows, bytes;
    /* The number of rows that are gone from outbox_held, but were never counted as
     * delivered or dropped. */
    int64_t held;
    int64_t put, acked; /* the newest seq, and the bulk lane's cursor */
};

static int measure(const struct dest *dest, struct deficit *out)
{
    /* clang-format off */
    return SQL_GET(dest->db,
        "WITH above AS MATERIALIZED (SELECT count(*) AS n,"
        "  ifnull(sum(" SIZE "), 0) AS bytes FROM outbox o CROSS JOIN"
        "  outbox_cursor c ON c.dest = ?1 AND c.lane = o.priority"
        "  WHERE o.seq > c.acked)"
        " SELECT " NEWEST " - sum(settled_rows) - (SELECT n FROM above),"
        " ifnull(" POSTBAG__BYTES_PUT("") ", 0) - sum(settled_bytes)"
        "  - (SELECT bytes FROM above),"
        " sum(settled_rows + replayed - delivered - dropped - passed)"
        "  - (SELECT count(*) FROM outbox_held h JOIN outbox_cursor c"
        "   ON c.dest = h.dest AND c.lane = h.priority"
        "   WHERE h.dest = ?1 AND h.seq <= c.acked),"
        " " NEWEST ", sum(acked) FILTER (WHERE lane = 0)"
        " FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(dest->name), SQL_TO(&out->rows), SQL_TO(&out->bytes),
        SQL_TO(&out->held), SQL_TO(&out->put), SQL_TO(&out->acked));
    /* clang-format on */
}

/* Balances the ledger by adding the deficit `d` to its counters.  Missing rows
 * count as dropped.
 *
 * If a cursor was moved back, some rows will be sent and counted a second time.
 * Their number is added to the counter `replayed`. */
static int count(const struct dest *dest, const struct deficit *d)
{
    return SQL_RUN(dest->db,
        "UPDATE outbox_cursor SET settled_rows = settled_rows + ?2,"
        " settled_bytes = settled_bytes + ?3, dropped = dropped + ?4,"
        " replayed = replayed + ?5 WHERE dest = ?1 AND lane = 0",
        SQL_TEXT(dest->name), SQL_INT(d->rows), SQL_INT(d->bytes),
        SQL_INT(greater(d->rows, 0) + greater(d->held, 0)),
        SQL_INT(greater(-d->rows, 0) + greater(-d->held, 0)));
}

/* Returns the part of `gap` that was still pending: its seqs above the cursor
 * `acked`. */
static struct lost pending_in(const struct gap *gap, int64_t acked)
{
    struct lost lost = {
        .lo = gap->lo > acked ? gap->lo : acked + 1, .hi = gap->hi};

    lost.n = greater(lost.hi - lost.lo + 1, 0);
    return lost;
}

/* Records in outbox_lost that rows are missing from the log.  d->rows is the
 * number of missing rows, and fix->gaps lists the ranges of seqs that could not
 * be read.
 *
 * If the number of pending rows in those ranges equals d->rows, each range gets
 * its own entry.  Otherwise we do not know which rows are missing, so one summary
 * entry counts them all. */
static int record_log(const struct dest *dest, const struct deficit *d,
    const struct ledger_fix *fix)
{
    const struct gaps *gaps = fix->gaps;
    int ranges = gaps != NULL ? gaps->count : 0;
    struct lost all = {.lo = 1,
        .hi = d->put,
        .n = d->rows,
        .bytes = greater(d->bytes, 0),
        .is_replay = 1};
    int64_t named = 0;
    int err = POSTBAG_OK;

    for (int i = 0; i < ranges; i++)
        named += pending_in(&gaps->list[i], d->acked).n;
    if (named != d->rows) {
        if (ranges > 0 && named > d->rows) {
            all.lo = gaps->list[0].lo;
            all.hi = gaps->list[ranges - 1].hi;
        }
        return postbag__lost_note(dest, &all, fix->reason, fix->wall_ms);
    }
    for (int i = 0; i < ranges && err == POSTBAG_OK; i++) {
        struct lost lost = pending_in(&gaps->list[i], d->acked);

        if (lost.n <= 0)
            continue;
        lost.bytes = lost.n >= all.n ? all.bytes : all.bytes / all.n * lost.n;
        lost.is_replay = gaps->is_open_ended && i == ranges - 1;
        all.bytes -= lost.bytes;
        all.n -= lost.n;
        err = postbag__lost_note(dest, &lost, fix->reason, fix->wall_ms);
    }
    return err;
}

static int record(const struct dest *dest, const struct deficit *d,
    const struct ledger_fix *fix)
{
    const struct lost held = {
        .lo = 1, .hi = d->put, .n = d->held, .is_replay = 1};
    int err = d->rows > 0 ? record_log(dest, d, fix) : POSTBAG_OK;

    if (err != POSTBAG_OK || d->held <= 0)
        return err;
    err = postbag__lost_note(dest, &held, fix->reason, fix->wall_ms);
    return err == POSTBAG_OK ? postbag__lost_cover(dest, fix->reason, d->held)
                             : err;
}

int postbag__ledger_fix(struct db *db, const char *name, struct ledger_fix *fix)
{
    const struct dest dest = {.db = db, .name = name};
    struct deficit d = {0};
    int err = limit_cursors(&dest);

    if (err == POSTBAG_OK)
        err = recount_held(&dest);
    if (err == POSTBAG_OK)
        err = release_held(&dest);
    if (err == POSTBAG_OK)
        err = measure(&dest, &d);
    if (err == POSTBAG_OK)
        err = count(&dest, &d);
    if (err == POSTBAG_OK)
        err = record(&dest, &d, fix);
    fix->lost += greater(d.rows, 0) + greater(d.held, 0);
    return err;
}

int postbag__ledger_fix_all(struct db *db, struct ledger_fix *fix)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s, "SELECT name FROM outbox_dest");

    for (; err == 1; err = postbag__row(&s)) {
        err = postbag__ledger_fix(db, postbag__col_string(&s, 0), fix);
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&s);
    return err;
}
