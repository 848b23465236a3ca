/* SPDX-License-Identifier: MIT */
/* Schedules and runs the relay's repair of damaged tables; see recovery.h. */
#include "recovery/recovery.h"

#include <string.h>

#include "base/error.h"
#include "base/lesser.h"
#include "db/header_mask.h"
#include "db/write_turn.h"
#include "outbox/lost_store.h"
#include "recovery/rebuild.h"
#include "schema/meta_keys.h"
#include "schema/receipt_schema.h"

enum { BUSY_US = 500 * 1000, FIRST_US = 3 * 1000 * 1000 };
static const int64_t longest_pause_us = INT64_C(3600) * 1000 * 1000;

void postbag__recovery_suspect(struct recovery *r, int64_t now_us)
{
    if (r->due_us != 0)
        return;
    r->due_us = greater(now_us + FIRST_US, r->last_us + r->pause_us);
    if (now_us - r->last_us > longest_pause_us)
        r->pause_us = 0;
}

void postbag__recovery_note(
    struct recovery *r, int has_dropped, int is_unbalanced, int64_t now_us)
{
    r->has_dropped |= has_dropped;
    r->is_unbalanced |= is_unbalanced;
    if (r->has_dropped || r->is_unbalanced)
        postbag__recovery_suspect(r, now_us);
}

static int note_damage(struct db *db)
{
    return postbag__exec(db,
        "INSERT INTO outbox_meta VALUES ('" META_DAMAGE_FOUND "', 1)"
        " ON CONFLICT DO UPDATE SET value = value + 1");
}

struct job {
    struct db *db;
    struct db reader;
    int is_log_damaged, is_held_damaged, is_owed_damaged;
    int is_freelist_damaged;
    int64_t auto_vacuum; /* the mode before the rebuild */
    int64_t newest;
    struct rebuilt log;
    /* The remaining fields carry arguments to the callback transact_masked. */
    const struct recovery *recovery;
    struct shared *shared;
    struct ledger_fix *fix;
};

/*
 * Appends a marker row to a log that has lost its newest rows.  A put takes the
 * seq after the log's newest row, and so would reuse the seq of a lost row.  To
 * prevent that, the marker gets a seq above all that are known to have been used.
 *
 * At least one seq is left free below the marker, and that gap is recorded as
 * lost.  The marker is addressed to no destination.  Its topic and payload are
 * unique, since the application may have a UNIQUE index on them.
 */
static int mark_end(struct job *j)
{
    int err = SQL_RUN(j->db,
        "INSERT INTO outbox(seq, topic, payload, dest)"
        " SELECT n, 'postbag/end/' || n, '{\"postbag_end\":' || n || '}', ''"
        " FROM (SELECT 1 + max(?1, ?2,"
        " (SELECT ifnull(max(acked), 0) FROM outbox_cursor),"
        " (SELECT ifnull(max(seq), 0) FROM outbox_sum)) AS n)",
        SQL_INT(j->log.last + 1), SQL_INT(j->newest));

    if (err != POSTBAG_OK)
        return err;
    postbag__gaps_add(
        &j->log.gaps, j->log.last + 1, postbag__last_rowid(j->db) - 1);
    j->log.gaps.is_open_ended = 1;
    /* The lost rows may have had even higher seqs than the row just inserted, and
     * may already have been sent.  New puts would then reuse their seqs.  Change
     * the stream id in the same commit, so that receivers do not mistake the new
     * messages for the old ones. */
    return postbag__exec(j->db, "UPDATE outbox_meta SET value = randomblob(16) "
                                "WHERE key = '" META_STREAM "'");
}

/*
 * Checks that the file's header is masked, and fails if not.  Then saves the
 * original auto-vacuum mode in outbox_meta, so that a later vacuum can restore it.
 *
 * The rebuild needs auto-vacuum to be off, and a damaged freelist to appear empty.
 * The mask (header_mask.h) arranges both, by altering the header as SQLite reads
 * it.  Masking can fail, for example under a VFS that encrypts the header.
 */
static int note_auto_vacuum(struct job *j)
{
    int err = SQL_FIND(j->db,
        "SELECT 1 FROM pragma_auto_vacuum, pragma_freelist_count"
        " WHERE auto_vacuum OR freelist_count AND ?1",
        SQL_INT(j->is_freelist_damaged));

    if (err == 1)
        return postbag__fail(&j->db->fault, POSTBAG_ECORRUPT,
            "the damaged table cannot be rebuilt in this file: salvage it");
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(j->db,
        "REPLACE INTO outbox_meta SELECT '" META_AUTO_VACUUM "', ?1 WHERE ?1",
        SQL_INT(j->auto_vacuum));
}

static int rebuild(struct job *j)
{
    struct rebuilt rows;
    int err = note_auto_vacuum(j);

    postbag__db_run_triggers(j->db, 0);
    if (err == POSTBAG_OK && j->is_log_damaged)
        err = postbag__table_rebuild(j->db, &j->reader, "outbox", &j->log);
    if (err == POSTBAG_OK && j->log.is_end_lost)
        err = mark_end(j);
    if (err == POSTBAG_OK && j->is_held_damaged)
        err = postbag__table_rebuild(j->db, &j->reader, "outbox_held", &rows);
    if (err == POSTBAG_OK && j->is_owed_damaged)
        err = postbag__table_rebuild(j->db, &j->reader, "outbox_owed", &rows);
    postbag__db_run_triggers(j->db, 1);
    return err == POSTBAG_OK ? postbag__rollback_prepare(j->db) : err;
}

/* ---- unconfirmed messages ---- */

/*
 * Adds to *n the number of unconfirmed messages among the rows that the log has
 * lost.  The lane of a lost row is unknown, so the count can be too high.
 */
static int count_unconfirmed_in_gaps(
    struct job *j, const char *dest, int64_t *n)
{
    int err = POSTBAG_OK;

    for (int i = 0; i < j->log.gaps.count && err == POSTBAG_OK; i++)
        err = SQL_GET(j->db,
            "SELECT ?2 + max(0, max(min(acked, ?4) - max(confirmed, ?3 - 1)))"
            " FROM outbox_receipt JOIN outbox_cursor USING (dest, lane)"
            " WHERE dest = ?1",
            SQL_TEXT(dest), SQL_INT(*n), SQL_INT(j->log.gaps.list[i].lo),
            SQL_INT(j->log.gaps.list[i].hi), SQL_TO(n));
    return err;
}

static int count_owed(struct db *db, const char *dest, int64_t *out)
{
    return SQL_GET(db, "SELECT count(*) FROM outbox_owed WHERE dest = ?1",
        SQL_TEXT(dest), SQL_TO(out));
}

/*
 * Adds to *n the number of rows that the table outbox_owed has lost.  That table
 * keeps formerly held messages until the back end confirms them.
 *
 * The loss is the difference between the row counts before and after the rebuild.
 * The count from before comes from the connection j->reader.  It still sees the
 * damaged table, and can count the rows through the table's index.
 */
static int count_lost_owed(struct job *j, const char *dest, int64_t *n)
{
    int64_t before = 0;
    int64_t after = 0;
    int err = count_owed(&j->reader, dest, &before);

    if (err != POSTBAG_OK && err != POSTBAG_ECORRUPT)
        return postbag__pass(&j->db->fault, &j->reader.fault);
    err = count_owed(j->db, dest, &after);
    *n += before > after ? before - after : 0;
    return err;
}

/* Records in outbox_lost that unconfirmed messages of this destination were lost.
 *
 * The ledger must stay balanced: the number of puts plus the counter `replayed`
 * must equal the sum of the messages in all states.  The lost messages end up in
 * two states, since they stay in `delivered` and are added to `dropped`.  To
 * balance that, they are also added to `replayed`, as if they had been queued a
 * second time. */
static int record_unconfirmed(
    struct job *j, const char *dest, struct ledger_fix *fix)
{
    struct lost lost = {.lo = 1, .is_replay = 1};
    const struct dest d = {.db = j->db, .name = dest};
    int err = count_unconfirmed_in_gaps(j, dest, &lost.n);

    if (err == POSTBAG_OK && j->is_owed_damaged)
        err = count_lost_owed(j, dest, &lost.n);
    if (err != POSTBAG_OK || lost.n == 0)
        return err;
    fix->lost += lost.n;
    err = SQL_GET(j->db,
        "UPDATE outbox_cursor SET dropped = dropped + ?2,"
        " replayed = replayed + ?2 WHERE dest = ?1 AND lane = 0"
        " RETURNING (SELECT max(seq) FROM outbox)",
        SQL_TEXT(dest), SQL_INT(lost.n), SQL_TO(&lost.hi));
    if (err == POSTBAG_OK)
        err = postbag__lost_note(&d, &lost, fix->reason, fix->wall_ms);
    return err;
}

static int record_all_unconfirmed(struct job *j, struct ledger_fix *fix)
{
    struct stmt s;
    int err =
        SQL_SELECT(j->db, &s, "SELECT dest FROM outbox_receipt WHERE lane = 0");

    for (; err == 1; err = postbag__row(&s)) {
        err = record_unconfirmed(j, postbag__col_string(&s, 0), fix);
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&s);
    return err;
}

/* ---- a run ---- */

static int damaged_tables(const struct job *j)
{
    return j->is_log_damaged + j->is_held_damaged + j->is_owed_damaged;
}

static int repair(struct job *j)
{
    struct ledger_fix *fix = j->fix;
    int is_rebuilt = damaged_tables(j) > 0;
    int err = is_rebuilt ? rebuild(j) : POSTBAG_OK;

    fix->reason = is_rebuilt ? "damaged" : "discarded";
    fix->gaps = &j->log.gaps;
    if (err == POSTBAG_OK)
        err = postbag__ledger_fix_all(j->db, fix);
    if (err == POSTBAG_OK && postbag__has_receipts(j->db))
        err = record_all_unconfirmed(j, fix);
    if (err == POSTBAG_OK && (is_rebuilt || j->recovery->has_dropped))
        err = note_damage(j->db);
    return err;
}

static int check(struct job *j)
{
    int err = postbag__db_open(&j->reader, postbag__db_path(j->db),
        DB_READ | j->db->traits, DB_NORMAL, 0);

    if (err == POSTBAG_OK)
        err = j->is_log_damaged =
            postbag__table_is_damaged(&j->reader, "outbox");
    if (err >= 0)
        err = j->is_held_damaged =
            postbag__table_is_damaged(&j->reader, "outbox_held");
    if (err >= 0 && postbag__has_receipts(&j->reader))
        err = j->is_owed_damaged =
            postbag__table_is_damaged(&j->reader, "outbox_owed");
    if (err >= 0 && damaged_tables(j) > 0)
        err = j->is_freelist_damaged = postbag__freelist_is_damaged(&j->reader);
    if (err >= 0)
        err = postbag__db_pragma(&j->reader, "auto_vacuum", &j->auto_vacuum);
    return err < 0 ? postbag__pass(&j->db->fault, &j->reader.fault)
                   : POSTBAG_OK;
}

/*
 * Checks that the disk has space for the rebuild.  The copy of the log needs space
 * twice: first in the WAL, and then in the database file.  If the database file had
 * no space for the copy, the WAL could never be emptied again.  The copy's size is
 * estimated from the running totals in outbox_sum, plus 64 bytes per row.
 */
static int check_room(struct job *j, const struct postbag_port *port)
{
    struct postbag_room room = {0};
    int64_t needed = 0;
    int err;

    if (port->room == NULL ||
        port->room(port->ctx, postbag__db_path(j->db), &room) != POSTBAG_OK)
        return POSTBAG_OK;
    err = SQL_GET(j->db,
        "SELECT bytes + max(0, bytes - unused) FROM (SELECT"
        " iif(?1, 0, freelist_count * page_size) AS unused,"
        " min((page_count - iif(?1, 0, freelist_count)) * page_size,"
        "  (SELECT 1.5 *"
        "  (max(bytes) - min(bytes) + 64 * (max(seq) - min(seq) + 256))"
        "  FROM outbox_sum)) AS bytes"
        " FROM pragma_page_count, pragma_freelist_count, pragma_page_size)",
        SQL_INT(j->is_freelist_damaged), SQL_TO(&needed));
    if (err != POSTBAG_OK || needed <= room.free_bytes)
        return err;
    return postbag__fail(&j->db->fault, POSTBAG_ENOSPC,
        "rebuilding the damaged log needs %lld free bytes, there are %lld",
        (long long)needed, (long long)room.free_bytes);
}

static int transact(struct job *j)
{
    int err = postbag__turn_begin(j->db, j->shared, DB_FULL, 0);

    if (err != POSTBAG_OK)
        return err;
    return postbag__turn_end(j->db, j->shared, repair(j));
}

static int transact_masked(void *ctx)
{
    struct job *j = ctx;
    int err = transact(j);
    /* After a rollback, the connection's cached schema still has the rebuilt
     * tables' root pages, so reload it. */
    int reset = err == POSTBAG_OK
                    ? POSTBAG_OK
                    : postbag__exec(j->db, "PRAGMA writable_schema = RESET");

    return reset == POSTBAG_OK ? err : reset;
}

static void plan(struct recovery *r, int64_t now_us, int err)
{
    if (err == POSTBAG_EBUSY) {
        r->due_us = now_us + BUSY_US;
        return;
    }
    r->last_us = now_us;
    r->pause_us = r->pause_us == 0 ? 2 * (int64_t)FIRST_US : 2 * r->pause_us;
    r->pause_us = lesser(r->pause_us, longest_pause_us);
    r->due_us = err == POSTBAG_OK ? 0 : now_us + r->pause_us;
    if (err == POSTBAG_OK)
        r->has_dropped = r->is_unbalanced = 0;
}

int postbag__recovery_run(struct recovery *r, struct db *db,
    struct shared *shared, int64_t newest, struct recovered *out)
{
    const struct postbag_port *port = shared->port;
    struct ledger_fix fix = {.wall_ms = port->wall_ms(port->ctx)};
    struct job j = {.db = db,
        .newest = newest,
        .recovery = r,
        .shared = shared,
        .fix = &fix};
    /* empty the page cache, which may hold data from a bad read */
    int err = postbag__exec(db, "PRAGMA shrink_memory");

    memset(out, 0, sizeof(*out));
    if (err == POSTBAG_OK)
        err = check(&j);
    if (err == POSTBAG_OK && j.is_log_damaged)
        err = check_room(&j, port);
    if (err == POSTBAG_OK && damaged_tables(&j) > 0)
        err = postbag__with_masked_header(
            db, j.is_freelist_damaged, transact_masked, &j);
    else if (err == POSTBAG_OK && (r->has_dropped || r->is_unbalanced))
        err = transact(&j);
    postbag__db_close(&j.reader);
    plan(r, port->mono_us(port->ctx), err);
    if (err == POSTBAG_OK)
        *out = (struct recovered){.tables = damaged_tables(&j),
            .lost = fix.lost,
            .is_end_lost = j.log.is_end_lost};
    return err;
}
