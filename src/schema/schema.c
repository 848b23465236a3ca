/* SPDX-License-Identifier: MIT */
/*
 * Creates Postbag's tables, or checks the version of existing ones.
 *
 * The schema version is kept in outbox_meta, because SQLite's user_version belongs
 * to the application.  A database without an outbox has version 0.
 */
#include "schema/schema.h"

#include "base/lesser.h"
#include "schema/added_tables.h"
#include "schema/meta_keys.h"
#include "schema/names.h"
#include "schema/restored.h"

_Static_assert(POSTBAG_SCHEMA_VERSION == 1, "a new version needs a migration");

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

static int create_tables(struct db *db)
{
    int err = check_names_free(db);

    if (err == POSTBAG_OK)
        err = postbag__schema_create(db);
    if (err == POSTBAG_OK)
        err = postbag__schema_add_indexes(db);
    return err == POSTBAG_OK ? postbag__rollback_prepare(db) : err;
}

/* Creates the tables if there are none, and otherwise checks their version.  It
 * reads the version again under the write lock, since another process may just
 * have created the tables. */
static int create_or_check(struct db *db)
{
    int64_t version;
    int err = postbag__version_read(db, &version);

    if (err != POSTBAG_OK)
        return err;
    return version == 0 ? create_tables(db)
                        : postbag__version_check(db, version);
}

/*
 * Preallocates space in the file of a new database.  At this point, the database's
 * pages exist only in the WAL.
 */
static int grow_ahead(struct db *db)
{
    int64_t page_size;
    int err = SQL_GET(db, "PRAGMA main.page_size", SQL_TO(&page_size));

    if (err == POSTBAG_OK)
        err = postbag__db_grow_ahead(db, db, page_size, 0, 0);
    return err < 0 ? err : POSTBAG_OK;
}

/* Creates the tables of the database that a salvage will fill.  The same
 * transaction marks the database as "unfinished".  So if the salvage is
 * interrupted, its result cannot be mistaken for a complete outbox. */
int postbag__schema_begin(struct db *db)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    err = create_or_check(db);
    if (err == POSTBAG_OK)
        err = postbag__exec(db,
            "UPDATE outbox_meta SET value = " SCHEMA_UNFINISHED
            " WHERE key = '" META_SCHEMA_VERSION "'");
    err = postbag__db_end(db, err);
    return err == POSTBAG_OK ? grow_ahead(db) : err;
}

int postbag__schema_finish(struct db *db)
{
    int err = postbag__begin(db, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    return postbag__db_end(db,
        postbag__schema_note(db, META_SCHEMA_VERSION, POSTBAG_SCHEMA_VERSION));
}

int postbag__schema_missing_indexes(struct db *db)
{
    int64_t found = 0;
    int err = SQL_GET(db,
        "SELECT count(*) FROM main.sqlite_schema"
        " WHERE name IN (" POSTBAG__ADDED_INDEXES ")",
        SQL_TO(&found));

    return err == POSTBAG_OK
               ? (int)greater(POSTBAG__ADDED_INDEX_COUNT - found, 0)
               : err;
}

int postbag__schema_build_indexes(struct db *db)
{
    int err = postbag__begin(db, DB_FULL);

    return err == POSTBAG_OK
               ? postbag__db_end(db, postbag__schema_add_indexes(db))
               : err;
}

/* A database that is full, busy or damaged must still open.  So a failure to build
 * the indexes is ignored, and the next start tries again. */
static int add_missing_indexes(struct db *db)
{
    int missing = postbag__schema_missing_indexes(db);

    if (missing <= 0)
        return missing;
    int err = postbag__schema_build_indexes(db);
    return err == POSTBAG_ENOMEM ? err : POSTBAG_OK;
}

static int ensure(struct db *db, uint32_t max_payload, int is_minimal)
{
    int64_t limit = 0;
    int64_t version = 0;
    int err = postbag__version_read(db, &version);
    int exists = version > 0;

    if (err == POSTBAG_OK && exists)
        err = postbag__version_check(db, version);
    if (err == POSTBAG_OK && exists && db->has_entered_wal)
        err = postbag__restored_note_copy(db);
    /* If the database is up to date, the next steps only read, and the function
     * returns without taking the write lock. */
    if (err == POSTBAG_OK && exists)
        err = add_missing_indexes(db);
    if (err == POSTBAG_OK && exists)
        err = SQL_GET(db,
            "SELECT value FROM outbox_meta WHERE key = '" META_MAX_PAYLOAD "'",
            SQL_TO(&limit));
    if (err != POSTBAG_OK ||
        (exists && (max_payload == 0 || limit == (int64_t)max_payload)))
        return err;
    err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = create_or_check(db);
    if (err == POSTBAG_OK && !exists && !is_minimal)
        err = postbag__tables_create(db);
    if (err == POSTBAG_OK && max_payload != 0)
        err = postbag__schema_set_max_payload(db, max_payload);
    err = postbag__db_end(db, err);
    return err == POSTBAG_OK && version == 0 ? grow_ahead(db) : err;
}

int postbag__schema_ensure(struct db *db, uint32_t max_payload)
{
    return ensure(db, max_payload, 0);
}

int postbag__schema_minimal(struct db *db, uint32_t max_payload)
{
    return ensure(db, max_payload, 1);
}

int postbag__schema_find_dest(struct db *db, const char *dest)
{
    int found = SQL_FIND(
        db, "SELECT 1 FROM outbox_dest WHERE name = ?1", SQL_TEXT(dest));

    return postbag__sql_require(db, found, NO_SUCH_DEST);
}
