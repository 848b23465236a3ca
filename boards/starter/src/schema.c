/* SPDX-License-Identifier: MIT */
#include "schema.h"

#include <stdio.h>
#include <stdlib.h>

#include "db.h"

/* To change the tables, append a migration.  Never edit one that has shipped.
 *
 * After a failed update, the previous firmware runs on the new tables.  So add only
 * tables, plain indexes, and columns that have a default or allow NULL.  In your
 * SQL, name the columns, and use ON CONFLICT instead of REPLACE.  REPLACE resets the
 * other columns, and both it and DROP TABLE set off ON DELETE CASCADE.
 * A new foreign key needs ON DELETE, or the previous firmware cannot delete.
 * If a migration converts data, also convert leftover rows at each start, because the
 * previous firmware may have written more of them. */
static const char *const migrations[] = {
    /* 1: The tables hold only the present state, so they do not grow. */
    ("CREATE TABLE IF NOT EXISTS reading(sensor TEXT PRIMARY KEY, value REAL)"
     " WITHOUT ROWID;"
     "CREATE TABLE IF NOT EXISTS alarm(sensor TEXT PRIMARY KEY)"
     " WITHOUT ROWID;"
     "CREATE TABLE IF NOT EXISTS valve(id INTEGER PRIMARY KEY, is_open "
     "INTEGER);"
     "CREATE TABLE IF NOT EXISTS setting(name TEXT PRIMARY KEY, value INTEGER)"
     " WITHOUT ROWID"),
    /* 2: A migration that is no longer needed stays empty, and keeps its number. */
    "",
    /* 3: Only an earlier firmware fills this table.  See old_doses.h. */
    ("CREATE TABLE dose(number INTEGER PRIMARY KEY, command TEXT,"
     " litres INTEGER, boot TEXT, deadline_ms INTEGER, state TEXT)"),
    /* 4: An alarm waits here if it began while the outbox was full. */
    ("CREATE TABLE unsent_alarm(sensor TEXT PRIMARY KEY, value REAL)"
     " WITHOUT ROWID"),
};
enum { MIGRATIONS = sizeof(migrations) / sizeof(migrations[0]) };

static int configure(sqlite3 *db, char **error, const sqlite3_api_routines *api)
{
    (void)error;
    (void)api;
    /* Add your SQL functions here.  Keep them out of tables, indexes and triggers,
     * because the previous firmware lacks them. */
    return sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_FKEY, 1, (int *)NULL);
}

int schema_configure_connections(void)
{
    return sqlite3_auto_extension((void (*)(void))configure);
}

/* A migration commits with its number, so a power cut leaves both or neither. */
static int migrate_to(struct postbag_writer *w, unsigned long version)
{
    char set_version[48];

    (void)fprintf(stderr, "migrating the tables to version %lu\n", version);
    (void)snprintf(
        set_version, sizeof(set_version), "PRAGMA user_version = %lu", version);
    int failed = postbag_begin(w) ||
                 sqlite3_exec(postbag_writer_db(w), migrations[version - 1],
                     NULL, NULL, NULL) ||
                 db_run(w, set_version, NULL, NULL);

    return db_end(w, failed);
}

int schema_migrate(struct postbag_writer *w)
{
    char *text = NULL;
    int failed =
        postbag_begin(w) || db_run(w, "PRAGMA user_version", NULL, &text);
    int err = db_end(w, failed);
    unsigned long version = text ? strtoul(text, NULL, 10) : 0;

    sqlite3_free(text);
    /* A higher version is from a newer firmware.  It stays, so that the next update
     * repeats no migration. */
    while (!err && version < MIGRATIONS)
        err = migrate_to(w, ++version);
    return err;
}
