/* SPDX-License-Identifier: MIT */
/* See added_tables.h. */
#include "schema/added_tables.h"

#include "base/error.h"
#include "db/growth.h"
#include "db/page_check.h"
#include "schema/on_demand_sql.h"

#define SCHEMA_VERSION "(SELECT schema_version FROM pragma_schema_version)"

enum { SPACING = 16, CHECK_MAX_BYTES = 16 << 20 };

static const struct {
    const char *name, *sql;
} tables[] = {
    {"outbox_name", CREATE_OUTBOX_NAME},
    {"outbox_retention", CREATE_OUTBOX_RETENTION},
    {"outbox_detach", CREATE_OUTBOX_DETACH},
    {"outbox_prefix_rule", CREATE_OUTBOX_PREFIX_RULE},
    {"outbox_discard", CREATE_OUTBOX_DISCARD},
    {"outbox_discarded", CREATE_OUTBOX_DISCARDED},
    {"outbox_overtaken", CREATE_OUTBOX_OVERTAKEN},
    {"outbox_boot", CREATE_OUTBOX_BOOT},
    {"outbox_doubt", CREATE_OUTBOX_DOUBT},
    {"inbox_reply", CREATE_INBOX_REPLY},
    {"inbox_dead_reply", CREATE_INBOX_DEAD_REPLY},
    {"inbox_origin", CREATE_INBOX_ORIGIN},
    {"inbox_fetch", CREATE_INBOX_FETCH},
    {"inbox_run", CREATE_INBOX_RUN},
    {"inbox_action", CREATE_INBOX_ACTION},
    {"inbox_once", CREATE_INBOX_ONCE},
    {"inbox_interruption", CREATE_INBOX_INTERRUPTION},
};
enum { TABLE_COUNT = sizeof(tables) / sizeof(tables[0]) };

/* A name that the application has taken does not count as missing. */
static int is_missing(struct db *db, int table)
{
    return SQL_FIND(db,
        "SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM main.sqlite_schema"
        " WHERE name = ?1 COLLATE NOCASE AND type <> 'trigger')",
        SQL_TEXT(tables[table].name));
}

int postbag__tables_are_missing(struct db *db)
{
    int result = 0;

    for (int i = 0; i < TABLE_COUNT && result == 0; i++)
        result = is_missing(db, i);
    return result;
}

int postbag__tables_create(struct db *db)
{
    int err = POSTBAG_OK;

    for (int i = 0; i < TABLE_COUNT && err == POSTBAG_OK; i++) {
        err = is_missing(db, i);
        if (err == 1)
            err = postbag__exec(db, tables[i].sql);
    }
    return err;
}

/* A restore through SQLite adds one to its target's schema_version, and the sum must
 * not be that of a run in the backup.  So a new version for runs is a multiple of SPACING,
 * and at least that much higher.  Each round adds three. */
int postbag__runs_carry_over(struct db *db, int64_t version)
{
    int64_t first = 0;
    int err = postbag__runs_version(db, &first);

    if (err == POSTBAG_OK)
        err =
            SQL_RUN(db, "DELETE FROM main.inbox_run WHERE schema_version <> ?1",
                SQL_INT(version));
    for (int64_t v = first; err == 0 && (v < first + SPACING || v % SPACING);
         v += 3)
        err =
            postbag__exec(db, "CREATE TABLE main.inbox_step(x);"
                              "CREATE INDEX main.inbox_step_x ON inbox_step(x);"
                              "DROP TABLE main.inbox_step");
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(
        db, "UPDATE main.inbox_run SET schema_version = " SCHEMA_VERSION);
}

int postbag__runs_version(struct db *db, int64_t *version_out)
{
    return SQL_GET(db, "SELECT " SCHEMA_VERSION, SQL_TO(version_out));
}

int postbag__runs_keep(
    struct db *db, const struct postbag_port *port, int64_t version)
{
    const struct postbag_fault was = db->fault;
    int64_t bytes = 0;

    if (!postbag__has_column(db, "inbox_run", "epoch") ||
        SQL_FIND(db,
            "SELECT 1 FROM main.inbox_run WHERE schema_version = ?1"
            " AND ?1 <> " SCHEMA_VERSION,
            SQL_INT(version)) == 0)
        return POSTBAG_OK;
    int err = postbag__exec(db, "SAVEPOINT runs");

    if (err != POSTBAG_OK)
        return err;
    err = postbag__growth_read(db, &bytes);
    if (err == POSTBAG_OK)
        err = postbag__runs_carry_over(db, version);
    if (err == POSTBAG_OK)
        err = postbag__growth_check(db, port, bytes);
    if (err == POSTBAG_OK || !postbag__in_transaction(db))
        return err;
    db->fault = was;
    return postbag__exec(db, "ROLLBACK TO runs");
}

int postbag__tables_add(struct db *db)
{
    int64_t before = 0;
    int err = postbag__tables_are_missing(db);

    if (err != 1)
        return err;
    err = postbag__runs_version(db, &before);
    if (err == POSTBAG_OK)
        err = postbag__tables_create(db);
    return err == POSTBAG_OK ? postbag__runs_carry_over(db, before) : err;
}

/* A new table takes a free page, and a damaged freelist can name a page that holds the
 * application's rows. */
static int check_freelist(struct db *db)
{
    struct page_check check = {0};
    int err = SQL_FIND(
        db, "SELECT 1 FROM pragma_freelist_count WHERE freelist_count");

    if (err == 1)
        err = postbag__check_pages(db, &check);
    if (err == POSTBAG_OK && check.is_freelist_damaged)
        return postbag__fail(&db->fault, POSTBAG_ECORRUPT,
            "the list of free pages may be damaged");
    return err;
}

int postbag__tables_complete(struct db *db, const struct postbag_port *port)
{
    int64_t bytes = 0;
    int err = postbag__tables_are_missing(db);

    if (err != 1)
        return err;
    err = check_freelist(db);
    if (err == POSTBAG_OK)
        err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__growth_read(db, &bytes);
    if (err == POSTBAG_OK)
        err = postbag__tables_add(db);
    if (err == POSTBAG_OK)
        err = postbag__growth_check(db, port, bytes);
    return postbag__db_end(db, err);
}

/* The check of the freelist reads the whole database, which would delay a start. */
static int is_slow_to_check(struct db *db)
{
    return SQL_FIND(db,
        "SELECT 1 FROM pragma_page_count, pragma_page_size,"
        " pragma_freelist_count WHERE freelist_count"
        " AND (page_count - freelist_count) * page_size > ?1",
        SQL_INT(CHECK_MAX_BYTES));
}

void postbag__tables_upgrade(struct db *db, const struct postbag_port *port)
{
    const struct postbag_fault was = db->fault;

    if (is_slow_to_check(db) != 0 ||
        postbag__tables_complete(db, port) != POSTBAG_OK)
        db->fault = was;
}
