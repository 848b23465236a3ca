/* SPDX-License-Identifier: MIT */
#include "schema/version.h"

#include "base/error.h"
#include "schema/meta_keys.h"

int postbag__schema_check_finished(struct db *db)
{
    int64_t n;
    int err = SQL_GET(db,
        "SELECT count(*) FROM main.outbox_meta"
        " WHERE key = '" META_SCHEMA_VERSION "' AND value = " SCHEMA_UNFINISHED,
        SQL_TO(&n));

    if (err == POSTBAG_OK && n > 0)
        err = postbag__fail(&db->fault, POSTBAG_ESCHEMA,
            "this file is left over from an interrupted salvage: delete it and"
            " salvage again");
    return err;
}

/* The error for a schema_version that is missing or not a number. */
static int missing_version(struct db *db)
{
    int err = postbag__schema_check_finished(db);

    return err == POSTBAG_OK ? postbag__fail(&db->fault, POSTBAG_ECORRUPT,
                                   "outbox_meta has no schema_version")
                             : err;
}

int postbag__version_read(struct db *db, int64_t *version)
{
    int64_t n;
    int err = SQL_GET(db,
        "SELECT count(*) FROM main.sqlite_schema"
        " WHERE type = 'table' AND name = 'outbox_meta'",
        SQL_TO(&n));

    *version = 0;
    if (err != POSTBAG_OK || n == 0)
        return err;
    err = SQL_GET(db,
        "SELECT ifnull((SELECT value FROM main.outbox_meta"
        "  WHERE key = '" META_SCHEMA_VERSION "'"
        " AND typeof(value) = 'integer'), 0)",
        SQL_TO(version));
    return err == POSTBAG_OK && *version < 1 ? missing_version(db) : err;
}

int postbag__schema_read(struct db *db, struct postbag_schema *out)
{
    out->known = POSTBAG_SCHEMA_VERSION;
    return SQL_GET(db,
        "SELECT v.value, ifnull(o.value, v.value), ifnull(f.value, v.value)"
        " FROM main.outbox_meta v"
        " LEFT JOIN main.outbox_meta o ON o.key = '" META_SCHEMA_OLDEST "'"
        "  AND o.value BETWEEN 1 AND v.value"
        " LEFT JOIN main.outbox_meta f ON f.key = '" META_SCHEMA_FILLED "'"
        "  AND f.value BETWEEN 1 AND v.value"
        " WHERE v.key = '" META_SCHEMA_VERSION "'",
        SQL_TO(&out->version), SQL_TO(&out->oldest), SQL_TO(&out->filled));
}

int postbag__version_check(struct db *db, int64_t version)
{
    const int known = POSTBAG_SCHEMA_VERSION;
    struct postbag_schema found;
    int err;

    if (version == known)
        return POSTBAG_OK;
    err = postbag__schema_read(db, &found);
    if (err != POSTBAG_OK || found.oldest <= known)
        return err;
    return postbag__fail(&db->fault, POSTBAG_ESCHEMA,
        "the outbox has schema version %lld; this library knows up to %d",
        (long long)version, known);
}

int postbag__schema_refuse_name(struct db *db, const char *name)
{
    return postbag__fail(&db->fault, POSTBAG_ESCHEMA,
        "the database already has a table or other object named %s, a name"
        " that Postbag needs: rename it",
        name);
}

int postbag__schema_explain_missing(struct db *db, const char *taken)
{
    int64_t is_mostly_there = 0;
    int found = SQL_FIND(db,
        "SELECT n = 3 FROM (SELECT"
        " sum(name IN ('outbox_dest', 'outbox_cursor', 'outbox_held')) AS n"
        " FROM main.sqlite_schema WHERE name GLOB '*box*'"
        " AND (sql GLOB 'CREATE TABLE ' || name || '( *) STRICT*'"
        " OR sql GLOB '*outbox_status AS SELECT o.seq,*')) WHERE n NOT NULL",
        SQL_TO(&is_mostly_there));

    if (found < 0)
        return found;
    if (found)
        return postbag__fail(&db->fault,
            is_mostly_there ? POSTBAG_ECORRUPT : POSTBAG_ESCHEMA,
            "table outbox_meta is missing: another program has dropped"
            " Postbag's tables; run postbag init");
    if (taken != NULL)
        return postbag__schema_refuse_name(db, taken);
    return postbag__fail(&db->fault, POSTBAG_ESCHEMA,
        "no outbox in the connection's main database"
        " (it must be the file of the application's own tables,"
        " not an attached one); postbag init makes it");
}

/* Returns the error for a database without Postbag's tables.  If the application
 * has its own table named "outbox" or "inbox", the error reports that name clash.
 *
 * A clash with one of Postbag's other names is not detected here.  That check would
 * need the list in names.c, and would link that file even into programs that only
 * put messages. */
static int missing_outbox(struct db *db)
{
    const char *name =
        postbag__has_column(db, "outbox", NULL) ? "outbox" : "inbox";

    return postbag__schema_explain_missing(
        db, postbag__has_column(db, name, NULL) ? name : NULL);
}

int postbag__schema_check(struct db *db)
{
    int64_t version;
    int err = postbag__version_read(db, &version);

    if (err == POSTBAG_OK && version == 0)
        err = missing_outbox(db);
    return err == POSTBAG_OK ? postbag__version_check(db, version) : err;
}
