/* SPDX-License-Identifier: MIT */
/*
 * The version is kept in outbox_meta, because user_version belongs to the
 * application.  Creating the tables is the migration from version 0 to 1.
 */
#include "schema/schema.h"

#include "base/error.h"
#include "db/db.h"
#include "schema/indexes.h"
#include "schema/migrations.h"
#include "schema/names.h"

static int check_names_free(struct db *db)
{
    struct schema_names names;
    int err = postbag__names_read(db, &names);

    return err == POSTBAG_OK && names.found[0] != '\0'
               ? postbag__schema_explain_missing(db, names.found)
               : err;
}

int postbag__schema_note(struct db *db, const char *key, int64_t value)
{
    return SQL_RUN(db, "REPLACE INTO outbox_meta VALUES (?1, ?2)",
        SQL_TEXT(key), SQL_INT(value));
}

/* Expanding changes neither the oldest usable version nor the backfill
 * state. */
static int expand(struct db *db, int64_t to)
{
    int err;

    postbag__skip_table_checks(db, 1);
    err = postbag__migration(to)->expand(db);
    if (err == POSTBAG_OK && to == 1)
        err = postbag__exec(db, POSTBAG__ADD_INDEXES);
    postbag__skip_table_checks(db, 0);
    if (err == POSTBAG_OK)
        err = postbag__rollback_prepare(db);
    if (err != POSTBAG_OK || to == 1)
        return err;
    err = postbag__exec(db, "INSERT OR IGNORE INTO outbox_meta VALUES"
                            " ('schema_oldest', 1), ('schema_filled', 1)");
    return err == POSTBAG_OK ? postbag__schema_note(db, "schema_version", to)
                             : err;
}

static int migrate(struct db *db)
{
    int64_t version;
    int err = postbag__version_read(db, &version);

    if (err == POSTBAG_OK && version == 0)
        err = check_names_free(db);
    while (err == POSTBAG_OK && version < postbag__migration_count())
        err = expand(db, ++version);
    return err == POSTBAG_OK ? postbag__version_check(db, version) : err;
}

/* For a new database, whose pages are still only in the WAL. */
static int grow_ahead(struct db *db)
{
    int64_t page_size;
    int err = SQL_GET(db, "PRAGMA main.page_size", SQL_TO(&page_size));

    if (err == POSTBAG_OK)
        err = postbag__db_grow_ahead(db, db, page_size, 0, 0);
    return err < 0 ? err : POSTBAG_OK;
}

/* The mark commits with the tables, so they never exist without it. */
int postbag__schema_begin(struct db *db)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    err = migrate(db);
    if (err == POSTBAG_OK)
        err = postbag__exec(db,
            "UPDATE outbox_meta SET value = " SCHEMA_UNFINISHED
            " WHERE key = 'schema_version'");
    err = postbag__db_end(db, err);
    return err == POSTBAG_OK ? grow_ahead(db) : err;
}

int postbag__schema_finish(struct db *db)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    return postbag__db_end(db,
        postbag__schema_note(db, "schema_version", postbag__migration_count()));
}

/* A database that is full, busy or damaged must still open, so a failure to
 * create them is left to the next start. */
static int add_missing_indexes(struct db *db)
{
    int64_t found = 0;
    int err = SQL_GET(db,
        "SELECT count(*) FROM main.sqlite_schema"
        " WHERE name IN (" POSTBAG__ADDED_INDEXES ")",
        SQL_TO(&found));

    if (err != POSTBAG_OK || found >= POSTBAG__ADDED_INDEX_COUNT)
        return err;
    err = postbag__begin(db, DB_FULL);
    if (err == POSTBAG_OK)
        err = postbag__db_end(db, postbag__exec(db, POSTBAG__ADD_INDEXES));
    return err == POSTBAG_ENOMEM ? err : POSTBAG_OK;
}

int postbag__schema_ensure(struct db *db, uint32_t max_payload)
{
    int64_t limit = 0;
    int64_t version = 0;
    int err = postbag__version_read(db, &version);
    int is_up = version >= postbag__migration_count();

    if (err == POSTBAG_OK && is_up)
        err = postbag__version_check(db, version);
    /* the usual open writes nothing */
    if (err == POSTBAG_OK && is_up)
        err = add_missing_indexes(db);
    if (err == POSTBAG_OK && is_up)
        err = SQL_GET(db,
            "SELECT value FROM outbox_meta WHERE key = 'max_payload'",
            SQL_TO(&limit));
    if (err != POSTBAG_OK ||
        (is_up && (max_payload == 0 || limit == (int64_t)max_payload)))
        return err;
    err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = migrate(db);
    if (err == POSTBAG_OK && max_payload != 0)
        err = postbag__schema_set_max_payload(db, max_payload);
    err = postbag__db_end(db, err);
    return err == POSTBAG_OK && version == 0 ? grow_ahead(db) : err;
}

int postbag__schema_contract(struct db *db, int64_t from, int64_t to)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    while (err == POSTBAG_OK && from < to)
        err = postbag__exec(db, postbag__migration(++from)->contract);
    if (err == POSTBAG_OK)
        err = postbag__schema_note(db, "schema_oldest", to);
    return postbag__db_end(db, err);
}

int postbag__schema_find_dest(struct db *db, const char *dest)
{
    int found = SQL_FIND(
        db, "SELECT 1 FROM outbox_dest WHERE name = ?1", SQL_TEXT(dest));

    if (found == 0)
        return postbag__fail(&db->fault, POSTBAG_ENOTFOUND,
            "there is no destination of that name");
    return found == 1 ? POSTBAG_OK : found;
}
