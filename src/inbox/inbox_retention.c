/* SPDX-License-Identifier: MIT */
/*
 * Deletes old done commands, and limits the number of dead ones.
 *
 * The deletion works in batches, in order of arrival.  Each batch looks at only a
 * short range of rows, so it costs the same whether the inbox has a hundred rows or
 * a hundred thousand.
 */
#include "inbox/inbox_retention.h"

#include "db/write_turn.h"
#include "inbox/inbox_store.h"
#include "inbox/retained.h"
#include "inbox/statements.h"

enum {
    BATCH_ROWS = 64,
    ORIGIN_ROWS = 1024, /* a batch also meets those that 0.11.0 has left */
    BATCH_PAUSE_US = 2 * 1000, /* lets other writers in */
    INTERVAL_US = 10 * 1000 * 1000,
    AT_LIMIT_INTERVAL_US = 1000 * 1000,
    LOG_INTERVAL_US = 60 * 1000 * 1000
};

/* ---- done commands ----------------------------------------------------- */

/* A range of arrivals. */
struct range {
    int64_t from; /* exclusive */
    int64_t to;
};

/* Binds the parameters of the SQL fragments below:
 *   ?1      the boot id
 *   ?2      the time since boot (CLOCK_BOOTTIME)
 *   ?3      the wall clock, or 0 if it is not set
 *   ?4      the earliest time that a clock can show once it is set
 *   ?5, ?6  the range of arrival numbers */
#define RANGE_ARGS(r, now) \
    SQL_BLOB((now).boot, sizeof((now).boot)), SQL_INT((now).mono_ms), \
        SQL_INT((now).wall_ms < POSTBAG_CLOCK_IS_SET_MS ? 0 : (now).wall_ms), \
        SQL_INT(POSTBAG_CLOCK_IS_SET_MS), SQL_INT((r)->from), SQL_INT((r)->to)
#define DONE_IN_RANGE "arrival > ?5 AND arrival <= ?6 AND state = 'done'"
#define DONE_MS "coalesce(processed_ms, received_ms)"
/* A lower bound on the time since a row was done.  This is the SQL version of
 * postbag__moment_age_ms. */
#define AGE \
    "iif(boot IS ?1, ?2 - mono_ms, max(iif(boot IS NULL, 0, ?2)," \
    " iif(" DONE_MS " >= ?4 AND ?3 > 0, ?3 - " DONE_MS ", 0)))"
/* True if the row's time can now be corrected: the wall clock had no valid time
 * when the row was done, but has one now. */
#define UNDATED "(?3 > 0 AND " DONE_MS " < ?4)"

/* Reduces the result of SQL_FIND to OK or an error.  Finding no row counts as
 * OK; the query's outputs then stay 0. */
static int error_of(int found)
{
    return found < 0 ? found : POSTBAG_OK;
}

static int delete_old(struct db *db, const struct range *r,
    const struct inbox_purge *p, int64_t *deleted_out)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "DELETE FROM main.inbox WHERE " DONE_IN_RANGE " AND " AGE " > ?7"
        " RETURNING " POSTBAG__RETAINED_COLUMNS,
        RANGE_ARGS(r, p->now), SQL_INT(p->keep_ms));

    for (; err == 1; err = postbag__row(&s)) {
        ++*deleted_out;
        err = postbag__retained_note_purged(&s);
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&s);
    return err;
}

static int delete_excess(struct db *db, const struct range *r,
    const struct inbox_purge *p, struct inbox_sweep *sweep)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "DELETE FROM main.inbox WHERE arrival IN (SELECT arrival"
        " FROM main.inbox WHERE " DONE_IN_RANGE " ORDER BY arrival LIMIT ?7)"
        " RETURNING " POSTBAG__RETAINED_COLUMNS ", " AGE,
        RANGE_ARGS(r, p->now), SQL_INT(sweep->excess));

    for (; err == 1; err = postbag__row(&s)) {
        int64_t age_ms = postbag__col_i64(&s, RETAINED_COLUMN_COUNT);

        err = postbag__retained_note_purged(&s);
        if (err != POSTBAG_OK)
            break;
        if (sweep->forgotten++ == 0 || age_ms < sweep->youngest_ms)
            sweep->youngest_ms = age_ms;
    }
    sweep->excess -= sweep->forgotten;
    postbag__finish(&s);
    if (err != POSTBAG_OK || sweep->forgotten == 0)
        return err;
    return SQL_RUN(db, "UPDATE main.inbox_sum SET forgotten = forgotten + ?1",
        SQL_INT(sweep->forgotten));
}

/* Deletes the origins of purged commands, unless a kept reply still needs them. */
static int delete_origins(struct db *db, const struct range *r)
{
    if (!postbag__has_column(db, "inbox_origin", "dest") ||
        !postbag__has_column(db, "inbox_reply", "arrival"))
        return POSTBAG_OK;
    return SQL_RUN(db,
        "DELETE FROM main.inbox_origin WHERE arrival IN (SELECT arrival"
        " FROM main.inbox_origin o WHERE arrival > ?1 AND arrival <= ?2"
        " AND NOT EXISTS (SELECT 1 FROM main.inbox WHERE arrival = o.arrival)"
        " AND arrival NOT IN (SELECT arrival FROM main.inbox_reply) LIMIT ?3)",
        SQL_INT(r->from), SQL_INT(r->to), SQL_INT(ORIGIN_ROWS));
}

static int purge_range(struct db *db, const struct range *r,
    const struct inbox_purge *p, struct inbox_sweep *sweep,
    int64_t *deleted_out)
{
    int64_t deleted = 0;
    int err = postbag__begin(db, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(db,
        "UPDATE main.inbox"
        " SET processed_ms = ?3 - iif(boot IS ?1, ?2 - mono_ms, 0)"
        " WHERE arrival IN (SELECT arrival FROM main.inbox"
        "  WHERE " DONE_IN_RANGE " AND " UNDATED ")",
        RANGE_ARGS(r, p->now));
    if (err == POSTBAG_OK)
        err = delete_old(db, r, p, &deleted);
    sweep->excess -= deleted;
    if (err == POSTBAG_OK && sweep->excess > 0)
        err = delete_excess(db, r, p, sweep);
    if (err == POSTBAG_OK)
        err = delete_origins(db, r);
    err = postbag__db_end(db, err);
    if (err == POSTBAG_OK)
        *deleted_out = deleted + sweep->forgotten;
    return err;
}

int postbag__inbox_purge(struct db *db, struct inbox_sweep *sweep,
    const struct inbox_purge *p, int64_t *deleted_out, int *more_out)
{
    struct inbox_sweep next = {0};
    struct range r = {0};
    int64_t has_work = 0;
    int err = error_of(
        SQL_FIND(db, "SELECT max(done_rows - ?1, 0) FROM main.inbox_sum",
            SQL_INT(p->done_max_rows), SQL_TO(&next.excess)));

    *deleted_out = 0;
    *more_out = 0;
    sweep->forgotten = 0;
    /* If the done rows have just begun to exceed done_max_rows, start again at
       the oldest row.  Otherwise continue where the last batch ended. */
    if (next.excess == 0 || sweep->excess > 0)
        r.from = sweep->from;
    /* Find r.to, the last arrival number of this batch.  p->rows limits the size
     * of the batch.  The batch must also end before the most recent commands,
     * which are always kept (INBOX_KEEP_NEWEST). */
    if (err == POSTBAG_OK)
        err = error_of(SQL_FIND(db,
            "SELECT ifnull(min("
            "(SELECT max(arrival) FROM (SELECT arrival FROM main.inbox"
            " WHERE arrival > ?1 ORDER BY arrival LIMIT ?2)),"
            "(SELECT max(arrival) FROM main.inbox) - ?3), 0)",
            SQL_INT(r.from), SQL_INT(p->rows), SQL_INT(INBOX_KEEP_NEWEST),
            SQL_TO(&r.to)));
    if (err == POSTBAG_OK && r.to > r.from)
        err = SQL_GET(db,
            "SELECT EXISTS (SELECT 1 FROM main.inbox WHERE " DONE_IN_RANGE
            " AND (?8 > 0 OR " UNDATED " OR " AGE " > ?7))",
            RANGE_ARGS(&r, p->now), SQL_INT(p->keep_ms), SQL_INT(next.excess),
            SQL_TO(&has_work));
    if (err == POSTBAG_OK && has_work)
        err = purge_range(db, &r, p, &next, deleted_out);
    if (err != POSTBAG_OK)
        return err;
    *more_out = r.to > r.from;
    next.from = *more_out ? r.to : 0;
    *sweep = next;
    return POSTBAG_OK;
}

/* Finds a large result that may be deleted.  The column `result` stores one of two
 * things:
 * - A reply.  It is needed only to answer a repeated command, so it may be deleted
 *   at any age.
 * - A result from postbag_inbox_finish.  That is the application's data, so it
 *   stays for keep_ms. */
int postbag__inbox_find_result(struct db *db, const struct inbox_purge *p,
    int64_t after, int64_t *arrival_out)
{
    const struct range r = {after, after + p->rows};

    return SQL_FIND(db,
        "SELECT arrival FROM main.inbox WHERE " DONE_IN_RANGE
        " AND length(result) > 256 AND (reply NOT NULL OR " AGE " > ?7)"
        " ORDER BY arrival",
        RANGE_ARGS(&r, p->now), SQL_INT(p->keep_ms), SQL_TO(arrival_out));
}

/* ---- dead commands ----------------------------------------------------- */

int postbag__inbox_discard_dead(
    struct db *db, const struct moment *now, int64_t upto, int64_t rows)
{
    return SQL_RUN(db,
        "UPDATE main.inbox SET" POSTBAG__INBOX_REPACK INBOX_SHRINK
        ", processed_ms = ?3, boot = ?4, mono_ms = ?5,"
        " error = '" INBOX_DROPPED "' || ifnull(error, 'dead')"
        " WHERE arrival IN (SELECT arrival FROM main.inbox WHERE state = 'dead'"
        "  AND arrival <= ?1 ORDER BY arrival LIMIT ?2)",
        SQL_INT(upto), SQL_INT(rows), SQL_INT(now->wall_ms),
        SQL_BLOB(now->boot, sizeof(now->boot)), SQL_INT(now->mono_ms));
}

int postbag__inbox_cap_dead(
    struct db *db, const struct inbox_purge *p, int64_t *discarded_out)
{
    int64_t newest_excess = 0;
    int64_t count;
    int err = error_of(SQL_FIND(db,
        "SELECT arrival FROM main.inbox WHERE state = 'dead'"
        " ORDER BY arrival DESC LIMIT 1 OFFSET ?1",
        SQL_INT(p->dead_max_rows), SQL_TO(&newest_excess)));

    *discarded_out = 0;
    if (err != POSTBAG_OK || newest_excess == 0)
        return err;
    err = postbag__begin(db, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__inbox_discard_dead(db, &p->now, newest_excess, p->rows);
    count = postbag__changes(db);
    err = postbag__db_end(db, err);
    if (err == POSTBAG_OK)
        *discarded_out = count;
    return err;
}

/*
 * SQL: the number of commands that are dead or deleted.  It is quick to compute:
 * all arrivals, minus the unfinished and the done commands.
 *
 * Counting only the dead commands is slow, and ENDED shows when that is not needed.
 * Each new dead command raises ENDED by one.  For example, the last count found 10
 * dead commands (r->dead), and ENDED was 100 (r->ended).  If ENDED is now 105, at
 * most 15 commands are dead.  They are counted again only if this upper bound
 * exceeds dead_max_rows, or if ENDED has fallen.
 */
#define ENDED \
    "(SELECT max(arrival) FROM main.inbox) - total(open_rows + done_rows)" \
    " FROM main.inbox_sum"

static int cap_dead_if_needed(struct inbox_retention *r,
    const struct inbox_purge *p, int64_t *discarded_out)
{
    int64_t ended = 0;
    int err = SQL_GET(r->db, "SELECT " ENDED, SQL_TO(&ended));

    if (err != POSTBAG_OK ||
        (ended >= r->ended && ended - p->dead_max_rows <= r->ended - r->dead))
        return err;
    err = postbag__inbox_cap_dead(r->db, p, discarded_out);
    if (err != POSTBAG_OK)
        return err;
    return error_of(SQL_FIND(r->db,
        "SELECT (SELECT count(*) FROM main.inbox WHERE state = 'dead'),"
        " " ENDED,
        SQL_TO(&r->dead), SQL_TO(&r->ended)));
}

/* ---- scheduling and logging -------------------------------------------- */

/* Warns that done commands are deleted early.  It warns only once, because under a
 * steady load every later batch would repeat the warning. */
static void log_forgotten(struct inbox_retention *r)
{
    int64_t excess = r->sweep.excess + r->sweep.forgotten;

    if (r->sweep.forgotten == 0 || r->has_logged_forgotten)
        return;
    r->has_logged_forgotten = 1;
    postbag__log(r->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "there are %lld done commands more than inbox_done_max_rows (%lu): the"
        " oldest are deleted after as little as %lld s instead of inbox_keep_s"
        " (%lu), and would run again if redelivered",
        (long long)excess, (unsigned long)r->retention->all[KEEP_DONE_ROWS],
        (long long)(r->sweep.youngest_ms / 1000),
        (unsigned long)r->retention->all[KEEP_INBOX_S]);
}

static void log_discarded(struct inbox_retention *r, int64_t now_us)
{
    if (r->discarded == 0 ||
        !postbag__log_allow(&r->log_limit, now_us, LOG_INTERVAL_US))
        return;
    postbag__log(r->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "%lld dead commands were discarded: there are more than"
        " inbox_dead_max_rows (%lu)",
        (long long)r->discarded,
        (unsigned long)r->retention->all[KEEP_DEAD_ROWS]);
    r->discarded = 0;
}

/* Schedules the next batch of deletions.  While there are too many done or dead
 * commands, batches run even if the database is idle.  Otherwise the next batch
 * waits until something else changes the database. */
static void schedule(
    struct inbox_retention *r, int64_t now_us, int more, int64_t discarded)
{
    int is_over = r->sweep.excess > 0 || discarded == BATCH_ROWS;
    int is_at_limit = is_over || r->sweep.forgotten > 0 || discarded > 0;
    int continues = is_at_limit ? is_over && (more || discarded > 0) : more;

    r->is_due = is_over;
    r->next_us = now_us + (is_at_limit ? AT_LIMIT_INTERVAL_US : INTERVAL_US);
    if (continues)
        r->next_us = now_us + BATCH_PAUSE_US;
}

static int run_batch(struct inbox_retention *r, int64_t now_us)
{
    const int64_t *keep = r->retention->all;
    int64_t deleted = 0;
    int64_t discarded = 0;
    int more = 0;
    int err = postbag__retention_read(r->retention);

    if (err == POSTBAG_OK)
        err = postbag__turn_take(r->db, r->shared, TURN_GATE_MS, 0);
    if (err != POSTBAG_OK)
        return err;
    const struct inbox_purge p = {
        .now = postbag__moment_now(r->shared->port, r->boot),
        .keep_ms = keep[KEEP_INBOX_S] * 1000,
        .done_max_rows = keep[KEEP_DONE_ROWS],
        .dead_max_rows = keep[KEEP_DEAD_ROWS],
        .rows = BATCH_ROWS};
    err = postbag__inbox_purge(r->db, &r->sweep, &p, &deleted, &more);
    if (err == POSTBAG_OK)
        err = cap_dead_if_needed(r, &p, &discarded);
    postbag__turn_release(r->db, r->shared);
    if (err == POSTBAG_OK)
        schedule(r, now_us, more, discarded);
    r->discarded += discarded;
    return err;
}

int postbag__inbox_retention_step(
    struct inbox_retention *r, int64_t now_us, int did_change)
{
    int err = POSTBAG_OK;

    r->is_due |= did_change;
    r->sweep.forgotten = 0;
    if (r->is_due && now_us >= r->next_us)
        err = run_batch(r, now_us);
    log_forgotten(r);
    log_discarded(r, now_us);
    return err;
}

int64_t postbag__inbox_retention_deadline(const struct inbox_retention *r)
{
    int64_t at = r->is_due ? r->next_us : INT64_MAX;
    int64_t log_us = r->log_limit.next_us;

    return r->discarded > 0 && log_us < at ? log_us : at;
}

void postbag__inbox_retention_rewind(struct inbox_retention *r)
{
    r->sweep = (struct inbox_sweep){0};
    r->dead = r->ended = 0;
}

void postbag__inbox_retention_end(struct inbox_retention *r)
{
    r->log_limit.next_us = 0;
    log_discarded(r, 0);
}
