/* SPDX-License-Identifier: MIT */
/*
 * Salvages a damaged database into a new one.  Postbag's tables are copied first,
 * into fresh tables whose triggers are removed during the copy.  Then the
 * application's tables are copied, and then its indexes, triggers and views.  The
 * whole copy is one transaction.  So if it is interrupted, the new database has
 * only an empty outbox.
 */
#include "recovery/salvage.h"

#include "base/error.h"
#include "db/db.h"
#include "outbox/dest_store.h"
#include "outbox/ledger.h"
#include "outbox/limit_store.h"
#include "outbox/profile_store.h"
#include "outbox/row.h"
#include "recovery/salvage_application.h"
#include "recovery/salvage_ledger.h"
#include "schema/meta_keys.h"
#include "schema/receipt_schema.h"
#include "schema/restored.h"
#include "schema/schema.h"

/* ---- our triggers ---- */

static int step_aside(struct salvage *s)
{
    static const char *const statements[] = {
        ("CREATE TEMP TABLE aside AS SELECT name, sql FROM main.sqlite_schema"
         " WHERE type = 'trigger' ORDER BY rowid"),
        "CREATE TEMP TABLE gone(lo INTEGER, hi INTEGER)",
        "DELETE FROM outbox_dest",
        "DELETE FROM outbox_cursor",
        "DELETE FROM outbox_sum",
        "DELETE FROM inbox_sum",
    };

    return POSTBAG__EXEC_ALL(s->to, statements);
}

/*
 * Runs the text of each result row of `scripts` as an SQL script, and then finishes
 * `scripts`.  `err` is the result of the SQL_SELECT that opened `scripts`.
 */
static int run_each(struct db *to, struct stmt *scripts, int err)
{
    for (; err == 1; err = postbag__row(scripts)) {
        err = postbag__exec(to, postbag__col_text(scripts, 0));
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(scripts);
    return err;
}

static int drop_triggers(struct salvage *s)
{
    struct stmt x;
    int found = SQL_SELECT(s->to, &x,
        "SELECT printf('DROP TRIGGER main.\"%w\"', name) FROM temp.aside");

    return run_each(s->to, &x, found);
}

static int restore_triggers(struct salvage *s)
{
    struct stmt x;
    int found = SQL_SELECT(s->to, &x, "SELECT sql FROM temp.aside");

    return run_each(s->to, &x, found);
}

/* ---- our tables ---- */

static int copy_ours(struct salvage *s)
{
    int err = postbag__salvage_copy(s, "outbox", &s->log_is_whole);

    if (err == POSTBAG_OK)
        err = postbag__salvage_copy(s, "outbox_held", &s->held_is_whole);
    if (err == POSTBAG_OK)
        err = postbag__salvage_copy(s, "outbox_dest", &s->dests_are_whole);
    if (err == POSTBAG_OK)
        err = postbag__salvage_copy(s, "outbox_cursor", &s->cursors_are_whole);
    if (err == POSTBAG_OK)
        err = postbag__salvage_copy(s, "inbox", NULL);
    if (err == POSTBAG_OK)
        err = postbag__salvage_copy(s, "inbox_key", NULL);
    return err == POSTBAG_OK ? postbag__salvage_copy(s, "inbox_sum", NULL)
                             : err;
}

/*
 * Copies the operator's requests to discard the messages of a topic.  Each request
 * is valid only for the stream id under which it was made.  If the salvage assigns
 * a new stream id, the copied requests have no effect.
 */
static int copy_discards(struct salvage *s)
{
    int err;

    if (!postbag__has_discards(s->from))
        return POSTBAG_OK;
    err = postbag__schema_add_discards(s->to);
    return err == POSTBAG_OK ? postbag__salvage_copy(s, "outbox_discard", NULL)
                             : err;
}

/* ---- receipts ---- */

/*
 * Makes the unconfirmed messages pending or held again, so that they are sent once
 * more.  They cannot stay unconfirmed, because the receipt tables are later dropped
 * from the new database (remove_receipts).
 *
 * If a lane's row of outbox_receipt is lost, all messages of that lane are treated
 * as unconfirmed.
 */
static int copy_receipts(struct salvage *s)
{
    int is_whole = 1;
    int err;

    if (!postbag__has_receipts(s->from))
        return POSTBAG_OK;
    err = postbag__receipt_schema_add(s->to);
    if (err == POSTBAG_OK)
        err = postbag__salvage_copy(s, "outbox_receipt", &is_whole);
    if (err == POSTBAG_OK)
        err = postbag__salvage_copy(s, "outbox_owed", NULL);
    if (err == POSTBAG_OK)
        err = SQL_RUN(s->to,
            "UPDATE outbox_cursor AS c SET acked = min(acked, ifnull((SELECT"
            " confirmed FROM outbox_receipt WHERE dest = c.dest"
            " AND lane = c.lane), acked * ?1))",
            SQL_INT(is_whole));
    if (err != POSTBAG_OK)
        return err;
    return postbag__exec(s->to,
        "DELETE FROM outbox_receipt;"
        "DELETE FROM outbox_owed WHERE " RECEIPT_IS_REPLACED ";"
        "UPDATE outbox_owed SET retain = 0;"
        "INSERT OR IGNORE INTO outbox_held(dest, seq, state, replay, revived,"
        " " ROW_COLUMNS ") SELECT dest, seq, 'retry', 1, 1, " ROW_COLUMNS
        " FROM outbox_owed");
}

/* Drops the receipt tables from the new database.  This must run after
 * postbag__salvage_application.  That function copies every old table that the new
 * database lacks, so it would bring the receipt tables back. */
static int remove_receipts(struct salvage *s)
{
    return postbag__has_receipts(s->to) ? postbag__receipt_schema_remove(s->to)
                                        : POSTBAG_OK;
}

/* ---- options ---- */

/* Scans all of outbox_meta, only to report any damage in it.  The other steps read
 * single keys of that table, and could miss the damage. */
static int scan_options(struct salvage *s)
{
    return postbag__salvage_aside(s, "outbox_meta", "options");
}

/* Copies the option max_payload.  If the old value is unreadable or invalid, the
 * new database keeps the default.  A relay stores its own value when it starts. */
static int set_max_payload(struct salvage *s)
{
    int64_t max_payload = 0;

    if (SQL_GET(s->from,
            "SELECT value FROM outbox_meta WHERE key = '" META_MAX_PAYLOAD "'"
            " AND typeof(value) = 'integer' AND value BETWEEN 1 AND 268435455",
            SQL_TO(&max_payload)) != POSTBAG_OK)
        return POSTBAG_OK;
    return postbag__schema_set_max_payload(s->to, (uint32_t)max_payload);
}

static int set_limits(struct salvage *s)
{
    struct limits limits;

    return postbag__limits_read(s->from, &limits) == POSTBAG_OK
               ? postbag__limits_set(s->to, &limits)
               : POSTBAG_OK;
}

static int set_profile(void *ctx, const char *dest)
{
    struct salvage *s = ctx;
    const struct postbag_profile *profile;

    return postbag__profile_read(s->from, dest, &profile) == POSTBAG_OK
               ? postbag__profile_set(s->to, dest, profile)
               : POSTBAG_OK;
}

/* Keeps the old stream id only if the log and the cursors are complete.  A log that
 * has lost its last rows will use their seqs again.  Within a stream a seq must
 * name only one message, so that log needs a new stream id. */
static int keep_stream(struct salvage *s)
{
    struct stmt old;
    int err = POSTBAG_OK;

    if (!s->log_is_whole || !s->cursors_are_whole || s->out->without_wal)
        return POSTBAG_OK;
    /* if the old id cannot be read, the new one stays */
    if (SQL_SELECT(s->from, &old,
            "SELECT value FROM outbox_meta WHERE key = '" META_STREAM "'"
            " AND typeof(value) = 'blob' AND length(value) = 16") == 1)
        err = SQL_RUN(s->to,
            "UPDATE outbox_meta SET value = ?1 WHERE key = '" META_STREAM "'",
            SQL_COLUMNS(&old, 0, 1));
    postbag__finish(&old);
    return err;
}

/* ---- the whole salvage ---- */

static int open_lines(struct salvage *s)
{
    static const char *const statements[] = {
        "CREATE TABLE lines(type, name, tbl_name, rootpage, sql)",
        "CREATE TABLE spoilt(name)",
        "CREATE TABLE numbers(name, seq)",
        "CREATE TABLE options(key PRIMARY KEY, value) WITHOUT ROWID",
    };
    int err = postbag__db_open(&s->lines, ":memory:", DB_SCRATCH, DB_NORMAL, 0);

    if (err == POSTBAG_OK)
        err = POSTBAG__EXEC_ALL(&s->lines, statements);
    return postbag__db_pass(s->to, &s->lines, err);
}

/* Drops the temporary tables, since an application's table may have the same
 * name as one of them. */
static int sweep(struct salvage *s)
{
    return postbag__exec(s->to, "DROP TABLE temp.aside;"
                                "DROP TABLE temp.gone;"
                                "DROP TABLE temp.lanes;"
                                "DROP TABLE temp.merged;"
                                "DROP TABLE IF EXISTS temp.known");
}

/*
 * Keeps new messages from wrongly losing their RETAIN flag.
 *
 * The table outbox_overtaken records retained messages that have overtaken older
 * ones of their topic.  A message loses RETAIN if its seq is lower than the seq
 * recorded for its topic.  If the log has lost its last rows, new messages reuse
 * their seqs, and so could fall below a recorded seq.  This step therefore caps the
 * recorded seqs at the seq of the next put.
 *
 * This step must run after postbag__salvage_application, which copies
 * outbox_overtaken.
 */
static int limit_overtaken(struct salvage *s)
{
    return postbag__ledger_limit_overtaken(s->to);
}

static int (*const steps[])(struct salvage *s) = {open_lines, step_aside,
    drop_triggers, copy_ours, copy_discards, copy_receipts,
    postbag__salvage_ledger, restore_triggers, postbag__salvage_note_lost,
    keep_stream, sweep, postbag__salvage_application, limit_overtaken,
    remove_receipts, scan_options, set_max_payload};

/* Restores limits and profiles, and removes the new database's "unfinished" mark.
 *
 * The database file must be complete without its WAL, because someone may move only
 * that file to the relay's path.  So a checkpoint runs before the mark is removed,
 * and another afterwards. */
static int finish(struct salvage *s)
{
    static const char settle[] = "PRAGMA main.wal_checkpoint(TRUNCATE)";
    int err = set_limits(s);

    if (err == POSTBAG_OK)
        err = postbag__dest_each(s->to, set_profile, s);
    if (err == POSTBAG_OK)
        err = postbag__restored_note(s->to);
    if (err == POSTBAG_OK)
        err = postbag__exec(s->to, settle);
    if (err == POSTBAG_OK)
        err = postbag__schema_finish(s->to);
    return err == POSTBAG_OK ? postbag__exec(s->to, settle) : err;
}

static int begin(struct salvage *s)
{
    int err = SQL_GET(s->from, "SELECT 1 FROM main.sqlite_schema LIMIT 1");

    if (err != POSTBAG_OK)
        return postbag__pass(&s->to->fault, &s->from->fault);
    err = postbag__schema_begin(s->to);
    if (err == POSTBAG_OK)
        err = postbag__exec(s->to,
            "PRAGMA main.wal_checkpoint(TRUNCATE);"
            "PRAGMA temp_store=MEMORY; PRAGMA foreign_keys=OFF");
    return err == POSTBAG_OK ? postbag__begin(s->to, DB_FULL) : err;
}

int postbag__salvage(struct salvage *s)
{
    int err = begin(s);

    if (err != POSTBAG_OK)
        return err;
    s->log_is_whole = 1;
    s->cursors_are_whole = 1;
    s->held_is_whole = 1;
    s->dests_are_whole = 1;
    for (size_t i = 0;
         i < sizeof(steps) / sizeof(steps[0]) && err == POSTBAG_OK; i++)
        err = steps[i](s);
    postbag__db_close(&s->lines);
    err = postbag__db_end(s->to, err);
    return err == POSTBAG_OK ? finish(s) : err;
}
