/* SPDX-License-Identifier: MIT */
/*
 * Recreates Postbag's tables, indexes and triggers after another program has
 * dropped them.  The definitions are copied from the "model", which is a new
 * outbox in an in-memory database.
 */
#include "recovery/recreate.h"

#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/moment.h"
#include "outbox/ledger.h"
#include "outbox/limit_store.h"
#include "outbox/lost_store.h"
#include "outbox/profile_store.h"
#include "schema/meta_keys.h"
#include "schema/names.h"
#include "schema/receipt_schema.h"
#include "schema/recreated_sql.h"
#include "schema/schema.h"

/* Creating an outbox raises PRAGMA schema_version by more than this.  So a
 * database with a lower value has never had an outbox. */
enum { OUTBOX_SCHEMA_CHANGES = 40 };

struct job {
    struct db *db, model;
    const struct postbag_port *port;
    const char *dest;
    struct schema_names names;
    char tables[256]; /* the recreated tables, as in " outbox, inbox," */
    int table_count, other_count;
    char report[200]; /* describes the loss; empty if there was none */
};

static int is_recreated(const struct job *j, const char *table)
{
    return strstr(j->tables, table) != NULL;
}

/* ---- detecting dropped objects ---- */

/* Call this for a database that has none of our tables.  Returns 1 if it once
 * had an outbox, 0 if not, or an error.
 *
 * The evidence is the "-witness" file that a relay creates beside the database.
 * But that file could be left from a deleted database of the same name.  So
 * this also checks PRAGMA schema_version, which counts schema changes.  There
 * must have been enough of them to create an outbox. */
static int had_outbox(struct job *j)
{
    char path[4096];
    uint64_t id;
    int64_t changes = 0;
    int err = postbag__db_pragma(j->db, "main.schema_version", &changes);

    if (err != POSTBAG_OK || changes < OUTBOX_SCHEMA_CHANGES ||
        !POSTBAG__PORT_HAS(j->port, file_id))
        return err;
    (void)snprintf(path, sizeof(path), "%s-witness", postbag__db_path(j->db));
    return j->port->file_id(j->port->ctx, path, &id) == POSTBAG_OK;
}

/* Returns 1 if objects of the outbox are missing, 0 if not, or an error. */
static int is_incomplete(struct job *j)
{
    int err = postbag__names_read(j->db, &j->names);

    if (err != POSTBAG_OK || j->names.is_newer)
        return err;
    if (j->names.found[0] == '\0')
        return had_outbox(j);
    if (j->names.missing[0] != '\0' || j->dest != NULL)
        return j->names.missing[0] != '\0';
    return SQL_FIND(j->db, "SELECT 1 WHERE 'outbox_status' NOT IN"
                           " (SELECT name FROM main.sqlite_schema)");
}

/* ---- definitions ---- */

static int of_model(struct job *j, int err)
{
    return err >= 0 ? err : postbag__pass(&j->db->fault, &j->model.fault);
}

static int open_model(struct job *j)
{
    int err = postbag__db_open(&j->model, ":memory:", DB_SCRATCH, DB_NORMAL, 0);

    if (err == POSTBAG_OK)
        err = postbag__schema_create(&j->model);
    if (err == POSTBAG_OK && j->names.has_receipts)
        err = postbag__receipt_schema_add(&j->model);
    return of_model(j, err);
}

/* Creates one of our objects, unless it exists.  Fails if one of the application's
 * objects has the same name.
 *
 * An existing object counts as ours if its definition matches `sql` in the first 64
 * characters.  Double quotes are ignored, because a rename adds them.  The rest of
 * the definition may differ, by an option's value or an added column. */
static int create_if_missing(
    struct job *j, const char *name, const char *sql, int is_table)
{
    size_t used = strlen(j->tables);
    int64_t is_ours = 0;
    int found = SQL_FIND(j->db,
        "SELECT substr(replace(sql, '\"', ''), 1, 64) = substr(?2, 1, 64)"
        " FROM main.sqlite_schema WHERE name = ?1 COLLATE NOCASE",
        SQL_TEXT(name), SQL_TEXT(sql), SQL_TO(&is_ours));

    if (found < 0)
        return found;
    if (found)
        return is_ours ? POSTBAG_OK : postbag__schema_refuse_name(j->db, name);
    if (is_table)
        (void)snprintf(
            j->tables + used, sizeof(j->tables) - used, " %s,", name);
    j->table_count += is_table;
    j->other_count += !is_table;
    return postbag__exec(j->db, sql);
}

/* Creates either the missing tables, or all other missing objects. */
static int create_missing(struct job *j, int is_table)
{
    struct stmt s;
    int err = of_model(
        j, SQL_SELECT(&j->model, &s,
               "SELECT name, sql FROM sqlite_schema"
               " WHERE sql NOT NULL AND (type = 'table') = ?1 ORDER BY rowid",
               SQL_INT(is_table)));

    while (err == 1) {
        err = create_if_missing(j, postbag__col_string(&s, 0),
            postbag__col_string(&s, 1), is_table);
        if (err == POSTBAG_OK)
            err = of_model(j, postbag__row(&s));
    }
    postbag__finish(&s);
    return err;
}

static int create_others(struct job *j)
{
    int64_t max_payload = 0;
    int err = SQL_GET(j->db,
        "SELECT value FROM outbox_meta WHERE key = '" META_MAX_PAYLOAD "'",
        SQL_TO(&max_payload));

    if (err == POSTBAG_OK)
        err = of_model(j,
            postbag__schema_set_max_payload(&j->model, (uint32_t)max_payload));
    return err == POSTBAG_OK ? create_missing(j, 0) : err;
}

/*
 * Copies the first column of the current row of `s` to `text`.  It then
 * finishes the statement, so that the caller can change the schema.  `found` is
 * the result of SQL_SELECT.  Returns 1 if a text was copied whole, 0 if not, or
 * an error.
 */
static int take_text(struct stmt *s, int found, char *text, size_t size)
{
    if (found == 1)
        found = (size_t)snprintf(text, size, "%s", postbag__col_string(s, 0)) <
                size;
    postbag__finish(s);
    return found;
}

/*
 * Finds the next trigger that enforces a broker profile for a destination that
 * no longer exists, and writes the trigger's DROP statement to `sql`.
 */
static int next_stray_profile(struct db *db, char *sql, size_t size)
{
    struct stmt s;
    int found = SQL_SELECT(db, &s,
        "SELECT printf('DROP TRIGGER \"%w\"', name) AS t FROM sqlite_schema"
        " WHERE name GLOB 'outbox_profile_*' AND instr(sql, 'postbag: profile')"
        " AND substr(name, 16) NOT IN (SELECT hex(name) FROM outbox_dest)"
        " AND t <> ?1",
        SQL_TEXT(sql));

    return take_text(&s, found, sql, size);
}

static int drop_profiles_of_lost_dests(struct db *db)
{
    char sql[200] = "";
    int err = POSTBAG_OK;

    while (err == POSTBAG_OK &&
           (err = next_stray_profile(db, sql, sizeof(sql))) == 1)
        err = postbag__exec(db, sql);
    return err;
}

/* Replaces `dest` by the next destination that has a profile. */
static int next_dest(struct db *db, char *dest, size_t size)
{
    struct stmt s;
    int found = SQL_SELECT(db, &s,
        "SELECT name FROM outbox_dest WHERE profile NOT NULL AND name > ?1"
        " ORDER BY name",
        SQL_TEXT(dest));

    return take_text(&s, found, dest, size);
}

/*
 * Restores the triggers that enforce limits and profiles.  The limits are restored
 * in one transaction, and each profile in a transaction of its own.
 */
static int restore_options(struct db *db)
{
    const struct postbag_profile *profile;
    struct limits limits;
    char dest[65] = "";
    int err = postbag__limits_read(db, &limits);

    if (err == POSTBAG_OK)
        err = postbag__limits_set(db, &limits);
    while (
        err == POSTBAG_OK && (err = next_dest(db, dest, sizeof(dest))) == 1) {
        err = postbag__profile_read(db, dest, &profile);
        if (err == POSTBAG_OK)
            err = postbag__profile_set(db, dest, profile);
        /* Ignore a profile that only a later release knows. */
        if (err == POSTBAG_EINVAL)
            err = POSTBAG_OK;
    }
    return err;
}

/* ---- rows ---- */

/* clang-format off */

/*
 * Lost destinations, lost cursors and the end of the log are restored from
 * traces in our other tables.  This query selects those traces as rows of
 * (dest, lane, seq).  The meaning of a row depends on `lane`:
 * - 0 to 3: that lane was settled up to `seq`.
 * - -1: all lanes were settled up to `seq`.
 * - NULL: all we know is that `seq` was used.
 */
#define MARKS \
    "SELECT dest, lane, seq FROM outbox_late" \
    " UNION ALL SELECT dest, lane, upto FROM outbox_acks" \
    " UNION ALL SELECT name, -1, max(first_seq - 1, archived)" \
    " FROM outbox_dest" \
    " UNION ALL SELECT dest," \
    " iif(replay OR seq NOT IN (SELECT seq FROM outbox), priority, NULL), seq" \
    " FROM outbox_held" \
    " UNION ALL SELECT dest, NULL, hi FROM outbox_lost" \
    " UNION ALL SELECT dest, NULL, seq FROM outbox_seen"
#define RECEIPT_MARKS \
    " UNION ALL SELECT dest, lane, confirmed FROM outbox_receipt" \
    " UNION ALL SELECT dest, NULL, seq FROM outbox_owed"

#define ADD_DESTS(marks) \
    "INSERT INTO outbox_dest(name) SELECT dest FROM outbox_cursor" \
    " UNION SELECT dest FROM (SELECT dest FROM (" marks ") UNION SELECT ?1" \
    " UNION SELECT dest FROM outbox)" \
    " WHERE dest <> '' AND NOT EXISTS (SELECT 1 FROM outbox_cursor)"

/* Inserts a marker row into the log.  It is addressed to no destination, and its
 * seq is above every seq that our other tables mention.  New messages then get
 * seqs above every cursor, even if the log's newest rows are lost. */
#define MARK_END(marks) \
    "INSERT INTO outbox(seq, topic, payload, dest)" \
    " SELECT n, 'postbag/end/' || n, '{\"postbag_end\":' || n || '}', ''" \
    " FROM (SELECT max(seq) + 1 AS n FROM (SELECT seq FROM (" marks ")" \
    " UNION ALL SELECT seq FROM outbox_sum UNION ALL SELECT" \
    " max(max(acked), max(tried), max(sent_hi) - 2000, sum(settled_rows))" \
    " FROM outbox_cursor GROUP BY dest)) WHERE n > " POSTBAG__LAST_SEQ " + 1"

/* Recreates the lost cursors.  Each starts after the last row of its lane that
 * is known to be settled. */
#define ADD_CURSORS(marks) \
    "INSERT INTO outbox_cursor(dest, lane, acked, sent_hi)" \
    " SELECT name, column1, max(ifnull((SELECT min(seq) - 1 FROM outbox), 0)," \
    " (SELECT max(seq) FROM (" marks ") WHERE dest = name" \
    " AND lane IN (column1, -1))), " POSTBAG__LAST_SEQ \
    " FROM outbox_dest, (VALUES (0), (1), (2), (3))"

static const struct step {
    /* The step runs only if this text is a substring of the list of recreated
     * tables, which looks like " outbox, inbox,".  So a step with "" always
     * runs, and a step with "," runs if any table was recreated. */
    const char *table;
    /* The step's SQL.  ?1 is the destination to add if all destinations are
     * lost. */
    const char *sql;
    /* Replaces sql if receipts are on; may be NULL. */
    const char *sql_with_receipts;
} steps[] = {
    /* Refill outbox_meta with defaults.  Then recover the stored options from
     * the text of the triggers that enforce them, if those still exist. */
    {" outbox_meta,", POSTBAG__INSERT_META, NULL},
    {" outbox_meta,",
        "REPLACE INTO outbox_meta SELECT column1, ifnull(column4, CAST("
        " substr(sql, instr(sql, column3) + length(column3)) AS INTEGER))"
        " FROM sqlite_schema, (VALUES"
        " ('" META_MAX_PAYLOAD "', 'outbox_check', 'payload"
        " AS BLOB)) > ', NULL),"
        " ('" META_MAX_ROWS "', 'outbox_limit_rows', 'max_rows (', NULL),"
        " ('" META_MAX_BYTES "', 'outbox_limit_bytes', 'max_bytes (', NULL),"
        " ('" META_OVERFLOW "', 'outbox_limit_*', 'AFTER INSERT',"
        " 'drop_oldest'))"
        " WHERE name GLOB column2 AND instr(sql, column3)", NULL},
    {" outbox,",
        "DELETE FROM outbox_meta WHERE key = '" META_NO_BULK "'", NULL},
    {" outbox_dest,", ADD_DESTS(MARKS), ADD_DESTS(MARKS RECEIPT_MARKS)},
    {" outbox_dest,",
        "UPDATE outbox_dest AS d SET profile = (SELECT"
        " substr(t, 1, instr(t, ':') - 1) FROM (SELECT"
        " substr(sql, instr(sql, ': profile ') + 10) AS t FROM sqlite_schema"
        " WHERE name = 'outbox_profile_' || hex(d.name)))", NULL},

    {"", MARK_END(MARKS), MARK_END(MARKS RECEIPT_MARKS)},
    /* Assign a new stream id.  This also makes a running relay reload its
     * state. */
    {",",
        "UPDATE outbox_meta SET value = randomblob(16)"
        " WHERE key = '" META_STREAM "'",
        NULL},
    {" outbox,",
        "DELETE FROM outbox_meta WHERE key GLOB '" META_STREAMS "*'"
        " OR key GLOB '" META_TAKEN_BACK "*'"
        " OR key GLOB '" META_RETAIN_OUT "*'"
        " OR key GLOB '" META_FORWARD_RETAINED "*'", NULL},
    {" inbox,",
        "DELETE FROM outbox_meta WHERE key GLOB '" META_RETAIN_IN "*'", NULL},

    {" outbox_cursor,", ADD_CURSORS(MARKS), ADD_CURSORS(MARKS RECEIPT_MARKS)},
    {" outbox,",
        "UPDATE outbox_cursor SET acked = max(" POSTBAG__LAST_SEQ " - 1, 0),"
        " sent_hi = " POSTBAG__LAST_SEQ ", tried = 0, deaths = 0", NULL},
    {" outbox_cursor,",
        "UPDATE outbox_cursor AS c SET dropped ="
        " (SELECT total(n) FROM outbox_lost WHERE dest = c.dest),"
        " settled_rows = " POSTBAG__LAST_SEQ
        " - (SELECT count(*) FROM outbox CROSS JOIN outbox_cursor k"
        " ON k.dest = c.dest AND lane = priority AND seq > acked)"
        " WHERE lane = 0", NULL},
    {" outbox_cursor,",
        "UPDATE outbox_cursor AS c SET passed = max(0, settled_rows - dropped"
        " - (SELECT count(*) FROM outbox_held JOIN outbox_cursor USING (dest)"
        " WHERE dest = c.dest AND lane = priority AND seq <= acked))", NULL},
    /* The record of confirmations is lost, so all delivered rows that are still
     * stored count as unconfirmed again. */
    {" outbox_receipt,",
        "INSERT INTO outbox_receipt(dest, lane, confirmed)"
        " SELECT dest, lane, first_seq - 1 FROM outbox_cursor JOIN outbox_dest"
        " ON name = dest WHERE dest IN (SELECT dest FROM outbox_owed)"
        " OR '" META_RECEIPTS "' || dest"
        " IN (SELECT key FROM outbox_meta)", NULL},

    /* Triggers and a unique index normally keep some data consistent, but they may
     * have been dropped too.  The remaining steps recompute that data. */
    {"",
        "REPLACE INTO outbox_sum SELECT " POSTBAG__LAST_SEQ ", max(bytes)"
        " FROM (SELECT bytes FROM outbox_sum"
        " UNION ALL SELECT sum(settled_bytes) + (SELECT"
        " ifnull(sum(" DROP_BYTES "), 0) FROM outbox o)"
        " FROM outbox_cursor GROUP BY dest)", NULL},
    {"", "DELETE FROM outbox_sum WHERE seq < " POSTBAG__LAST_SEQ, NULL},
    {" outbox_lost,",
        "INSERT INTO outbox_lost SELECT dest, 1, " POSTBAG__LAST_SEQ ","
        " sum(dropped) AS n, 0, 'discarded', 0, " DROP_NOW
        " FROM outbox_cursor GROUP BY dest HAVING n > 0", NULL},
    {"",
        "REPLACE INTO outbox_lost SELECT dest, min(lo), max(hi), sum(n),"
        " sum(bytes), reason, 0, max(at_ms) FROM outbox_lost WHERE NOT exact"
        " GROUP BY dest, reason", NULL},
    {"",
        "DELETE FROM outbox_lost WHERE NOT exact AND (dest, reason, n) NOT IN"
        " (SELECT dest, reason, max(n) FROM outbox_lost WHERE NOT exact"
        " GROUP BY dest, reason)", NULL},
    {"",
        "UPDATE outbox_cursor AS c SET losses = (SELECT count(*)"
        " FROM outbox_lost WHERE dest = c.dest AND exact) WHERE lane = 0",
        NULL},
    {"",
        "UPDATE outbox_held SET state = 'behind', due_boot = NULL,"
        " due_ms = NULL WHERE state = 'retry' AND key NOT NULL"
        " AND (dest, seq) NOT IN (SELECT dest, min(seq) FROM outbox_held"
        " WHERE state <> 'dead' GROUP BY dest, key, priority)", NULL},
    {"",
        "DELETE FROM inbox_key WHERE arrival NOT IN (SELECT arrival FROM inbox)"
        " AND (consumer, key) NOT IN (SELECT consumer, key FROM inbox"
        " WHERE state = 'deferred')", NULL},
    {" inbox_sum,", "INSERT INTO inbox_sum(only) VALUES (1)", NULL},
    {"",
        "UPDATE inbox_sum SET (open_rows, open_bytes) = (SELECT count(*),"
        " total(length(CAST(payload AS BLOB)))"
        " + total(length(CAST(headers AS BLOB))) FROM inbox"
        " WHERE state NOT IN ('done', 'dead')),"
        " done_rows = (SELECT count(*) FROM inbox WHERE state = 'done')", NULL},
};

/* clang-format on */

/* Makes the rows of the recreated and the remaining tables agree. */
static int reconcile_rows(struct job *j)
{
    const size_t count = sizeof(steps) / sizeof(steps[0]);
    const char *dest = j->dest == NULL ? "main" : j->dest;
    int has_receipts = postbag__has_receipts(j->db);
    int err = POSTBAG_OK;

    postbag__db_run_triggers(j->db, 0);
    for (size_t i = 0; i < count && err == POSTBAG_OK; i++) {
        const char *sql = steps[i].sql;

        if (!is_recreated(j, steps[i].table))
            continue;
        if (has_receipts && steps[i].sql_with_receipts != NULL)
            sql = steps[i].sql_with_receipts;
        err = strstr(sql, "?1") != NULL ? SQL_RUN(j->db, sql, SQL_TEXT(dest))
                                        : postbag__exec(j->db, sql);
    }
    postbag__db_run_triggers(j->db, 1);
    return err == POSTBAG_OK ? postbag__rollback_prepare(j->db) : err;
}

/* ---- the loss ---- */

/* Call this after outbox_lost was recreated.  The cursors still count the rows that
 * were dropped earlier, but the seqs of those rows are lost.  A dropped row that is
 * still in the log would therefore be listed as published.  To prevent that, this
 * function adds an entry to outbox_lost whose range includes every row that may
 * have been dropped. */
static int cover_earlier_drops(struct db *db)
{
    struct stmt s;
    int err = SQL_SELECT(
        db, &s, "SELECT dest, sum(dropped) FROM outbox_cursor GROUP BY dest");

    for (; err == 1; err = postbag__row(&s)) {
        const struct dest d = {.db = db, .name = postbag__col_string(&s, 0)};

        err = postbag__lost_cover(&d, "discarded", postbag__col_i64(&s, 1));
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&s);
    return err;
}

static int record_loss(struct job *j)
{
    struct ledger_fix fix = {.reason = "discarded"};
    uint8_t boot[16] = {0};
    struct moment now;
    int err;

    (void)j->port->boot_id(j->port->ctx, boot);
    now = postbag__moment_now(j->port, boot);
    fix.wall_ms = now.wall_ms;
    err = is_recreated(j, " outbox_lost,") ? cover_earlier_drops(j->db)
                                           : POSTBAG_OK;
    if (err == POSTBAG_OK)
        err = postbag__ledger_fix_all(j->db, &fix);
    if (err != POSTBAG_OK)
        return err;
    (void)snprintf(j->report, sizeof(j->report),
        "another program dropped %d of Postbag's tables and %d of its other"
        " objects; they were recreated%s%s",
        j->table_count, j->other_count,
        fix.lost > 0 || is_recreated(j, " outbox,") ||
                is_recreated(j, " outbox_held,") ||
                is_recreated(j, " outbox_owed,")
            ? "; undelivered messages in them are lost"
            : "",
        is_recreated(j, " inbox,") ? "; stored commands are lost" : "");
    return SQL_RUN(j->db, RECREATED_SAVE, SQL_TEXT(j->report),
        SQL_INT(now.wall_ms), SQL_BLOB(boot, sizeof(boot)),
        SQL_INT(now.mono_ms));
}

static void log_loss(const struct job *j, const struct log *log)
{
    postbag__log(log, POSTBAG_LOG_WARNING, POSTBAG_ESCHEMA, "%s", j->report);
    if (j->table_count > 0)
        postbag__log(log, POSTBAG_LOG_WARNING, POSTBAG_ESCHEMA,
            "dropped tables:%.*s", (int)strlen(j->tables) - 1, j->tables);
    if (is_recreated(j, " outbox_dest,") || is_recreated(j, " outbox_meta,"))
        postbag__log(log, POSTBAG_LOG_WARNING, POSTBAG_ESCHEMA,
            "stored options and destinations may be lost: repeat the flags of"
            " postbag init, and each postbag dest add with --from oldest");
}

/* ---- the transaction ---- */

static int rebuild(struct job *j)
{
    int err = create_missing(j, 1);

    if (err == POSTBAG_OK)
        err = reconcile_rows(j);
    if (err == POSTBAG_OK)
        err = postbag__ledger_limit_overtaken(j->db);
    if (err == POSTBAG_OK)
        err = create_others(j);
    if (err == POSTBAG_OK)
        err = drop_profiles_of_lost_dests(j->db);
    if (err == POSTBAG_OK)
        err = postbag__schema_note(
            j->db, META_SCHEMA_VERSION, 1 + j->names.has_receipts);
    if (err == POSTBAG_OK && j->names.has_receipts)
        err = postbag__schema_note(j->db, META_SCHEMA_OLDEST, 1);
    return err == POSTBAG_OK ? record_loss(j) : err;
}

static int transact(struct job *j)
{
    int err = postbag__begin(j->db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    /* Check again under the write lock, since another process may just have
     * recreated the objects. */
    err = is_incomplete(j);
    if (err != 1)
        return postbag__db_end(j->db, err);
    err = open_model(j);
    if (err == POSTBAG_OK)
        err = j->names.missing[0] == '\0' ? create_others(j) : rebuild(j);
    postbag__db_close(&j->model);
    return postbag__db_end(j->db, err);
}

int postbag__recreate(struct db *db, const struct postbag_port *port,
    const struct log *log, const char *dest)
{
    struct job j = {.db = db, .port = port, .dest = dest};
    int64_t version;
    int err = is_incomplete(&j);

    if (err == 1)
        err = transact(&j);
    /* If no table is missing, let a relay (dest != NULL) start despite damage or a
     * full disk.  A running relay can repair the damage or free some space. */
    if (dest != NULL && j.table_count == 0 &&
        (err == POSTBAG_ECORRUPT || err == POSTBAG_ENOSPC))
        return POSTBAG_OK;
    if (err != POSTBAG_OK)
        return err;
    if (j.report[0] != '\0')
        log_loss(&j, log);
    else if (dest != NULL || j.names.is_newer || j.names.found[0] == '\0')
        return POSTBAG_OK;
    /* Check that the outbox is readable before its options are restored. */
    err = postbag__version_read(db, &version);
    return err == POSTBAG_OK ? restore_options(db) : err;
}
