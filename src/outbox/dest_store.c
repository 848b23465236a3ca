/* SPDX-License-Identifier: MIT */
/*
 * Stores changes to destinations, such as adding or removing one.  Every change
 * commits with synchronous = FULL, because programs rely on it being durable.  The
 * engine's thread and the command-line tool call these functions, each on its own
 * connection.
 */
#include "outbox/dest_store.h"

#include <string.h>

#include "base/error.h"
#include "outbox/discard_store.h"
#include "outbox/discarded_store.h"
#include "outbox/prefix_store.h"
#include "outbox/profile_store.h"
#include "outbox/retention.h"
#include "outbox/sources.h"
#include "schema/meta_keys.h"
#include "schema/receipt_schema.h"
#include "schema/schema.h"

enum { NAME_MAX_BYTES = 64 };

int postbag__dest_check_name(const char *name, struct postbag_fault *why)
{
    static const char allowed[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                  "abcdefghijklmnopqrstuvwxyz0123456789_-.";
    size_t len = strspn(name, allowed);

    if (len > 0 && len <= NAME_MAX_BYTES && name[len] == '\0')
        return POSTBAG_OK;
    return postbag__fail(why, POSTBAG_EINVAL,
        "the destination's name is \"%.80s\"; it may have letters, digits, and"
        " _ - . only, 64 at most",
        name);
}

int postbag__dest_from(const char *word, enum postbag_from *out)
{
    *out = strcmp(word, "oldest") == 0 ? POSTBAG_FROM_OLDEST : POSTBAG_FROM_NOW;
    return *out == POSTBAG_FROM_OLDEST || strcmp(word, "now") == 0
               ? POSTBAG_OK
               : POSTBAG_EINVAL;
}

/* ---- adding ---- */

/*
 * Adds a destination that gets only future messages.  Its ledger must still account
 * for every message ever put.  So all earlier rows and bytes go into the counters
 * as skipped ("passed").
 *
 * Seqs are consecutive, so the newest seq equals the number of earlier rows.  The
 * whole count is stored in the bulk lane, since only the sum over the lanes
 * matters.
 */
static int add_from_now(struct db *db, const char *name)
{
    int err = SQL_RUN(db,
        "INSERT INTO outbox_dest(name, first_seq)"
        " VALUES (?1, ifnull((SELECT max(seq) FROM outbox), 0) + 1)",
        SQL_TEXT(name));

    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "INSERT INTO outbox_cursor(dest, lane, acked, sent_hi)"
            " SELECT name, lane, first_seq - 1, first_seq - 1 FROM outbox_dest"
            " JOIN (SELECT 0 AS lane UNION ALL SELECT 1 UNION ALL SELECT 2"
            "  UNION ALL SELECT 3) WHERE name = ?1",
            SQL_TEXT(name));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db,
        "UPDATE outbox_cursor SET settled_rows = acked, passed = acked,"
        " settled_bytes = " POSTBAG__BYTES_PUT(
            "") " WHERE dest = ?1 AND lane = 0",
        SQL_TEXT(name));
}

/* ---- removing ---- */

/* Deletes a destination's rows from every table except the log.  Messages that
 * were addressed only to this destination therefore stay in the log for now.  The
 * other destinations skip those messages, which are later deleted like any
 * settled row. */
static int delete_rows(struct db *db, const char *name)
{
    int err = SQL_RUN(
        db, "DELETE FROM outbox_cursor WHERE dest = ?1", SQL_TEXT(name));

    if (err == POSTBAG_OK)
        err = SQL_RUN(
            db, "DELETE FROM outbox_held WHERE dest = ?1", SQL_TEXT(name));
    if (err == POSTBAG_OK)
        err = SQL_RUN(
            db, "DELETE FROM outbox_acks WHERE dest = ?1", SQL_TEXT(name));
    if (err == POSTBAG_OK)
        err = SQL_RUN(
            db, "DELETE FROM outbox_late WHERE dest = ?1", SQL_TEXT(name));
    if (err == POSTBAG_OK)
        err = SQL_RUN(
            db, "DELETE FROM outbox_lost WHERE dest = ?1", SQL_TEXT(name));
    if (err == POSTBAG_OK)
        err = SQL_RUN(
            db, "DELETE FROM outbox_seen WHERE dest = ?1", SQL_TEXT(name));
    if (err == POSTBAG_OK)
        err = postbag__discard_forget(&(struct dest){db, name});
    if (err == POSTBAG_OK && postbag__has_discarded(db))
        err = SQL_RUN(
            db, "DELETE FROM outbox_discarded WHERE dest = ?1", SQL_TEXT(name));
    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "DELETE FROM outbox_meta"
            " WHERE key IN ('" META_LOSSES "' || ?1, '" META_SOURCES "' || ?1,"
            " '" META_FREE_TIME "' || ?1)",
            SQL_TEXT(name));
    if (err == POSTBAG_OK)
        err = postbag__sources_pin(db);
    if (err == POSTBAG_OK)
        err = SQL_RUN(db, RECEIPT_FORGET_META, SQL_TEXT(name));
    if (err == POSTBAG_OK)
        err = postbag__retention_forget(db, name);
    if (err == POSTBAG_OK)
        err = SQL_RUN(
            db, "DELETE FROM outbox_dest WHERE name = ?1", SQL_TEXT(name));
    return err;
}

static int drop(struct db *db, const char *name)
{
    int64_t count = 0;
    int err = postbag__schema_find_dest(db, name);

    if (err == POSTBAG_OK)
        err = SQL_GET(db, "SELECT count(*) FROM outbox_dest", SQL_TO(&count));
    if (err == POSTBAG_OK && count == 1)
        return postbag__fail(&db->fault, POSTBAG_ESTATE,
            "it is the last destination and cannot be removed");
    if (err == POSTBAG_OK)
        err = postbag__profile_forget(db, name);
    if (err == POSTBAG_OK)
        err = postbag__prefixes_forget(db, name);
    return err == POSTBAG_OK ? delete_rows(db, name) : err;
}

/* ---- transactions ---- */

int postbag__dest_add(struct db *db, const char *name, enum postbag_from from)
{
    int err = postbag__dest_check_name(name, &db->fault);

    if (err == POSTBAG_OK)
        err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__schema_find_dest(db, name);
    if (err != POSTBAG_ENOTFOUND)
        return postbag__db_end(db, err);
    /* An older release may have removed this name and left its options. */
    err = postbag__retention_forget(db, name);
    if (err == POSTBAG_OK)
        err = from == POSTBAG_FROM_OLDEST ? postbag__schema_add_dest(db, name)
                                          : add_from_now(db, name);
    return postbag__db_end(db, err);
}

int postbag__dest_remove(struct db *db, const char *name)
{
    int err = postbag__begin(db, DB_FULL);

    return err == POSTBAG_OK ? postbag__db_end(db, drop(db, name)) : err;
}

int postbag__dest_pause(struct db *db, const char *name, int is_paused)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__schema_find_dest(db, name);
    if (err == POSTBAG_OK)
        err = SQL_RUN(db, "UPDATE outbox_dest SET paused = ?2 WHERE name = ?1",
            SQL_TEXT(name), SQL_INT(is_paused != 0));
    return postbag__db_end(db, err);
}

int postbag__dest_each(
    struct db *db, int (*each)(void *ctx, const char *name), void *ctx)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s, "SELECT name FROM outbox_dest ORDER BY name");

    for (; err == 1; err = postbag__row(&s)) {
        err = each(ctx, postbag__col_string(&s, 0));
        if (err != 0)
            break;
    }
    postbag__finish(&s);
    return err;
}
