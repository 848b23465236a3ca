/* SPDX-License-Identifier: MIT */
/*
 * Runs VACUUM without changing the rowids of the application's tables.
 *
 * VACUUM renumbers the rows of a table that has neither a primary key nor an index.
 * That breaks whatever refers to those rows, such as a full-text index.  To prevent
 * the renumbering, each such table gets an empty index for the duration of the
 * vacuum.  An index that a power cut leaves behind does no harm, and the next
 * vacuum drops it.
 */
#include "recovery/vacuum.h"

#include "base/error.h"
#include "base/mem.h"
#include "db/page_check.h"
#include "db/stand_in.h"
#include "schema/meta_keys.h"

#define PREFIX "postbag keeps rowids of "

static const char add_indexes[] =
    "SELECT group_concat(printf('CREATE INDEX \"" PREFIX "%w\""
    " ON \"%w\"(0 + 0) WHERE 0', name, name), ';') FROM sqlite_schema t"
    " WHERE CASE WHEN type = 'table' AND rootpage > 0"
    "  AND name NOT GLOB 'sqlite_*'"
    " THEN NOT EXISTS (SELECT 1 FROM pragma_index_list(t.name))"
    "  AND NOT EXISTS (SELECT 1 FROM pragma_table_info(t.name) WHERE pk) END";
static const char drop_indexes[] =
    "SELECT group_concat(printf('DROP INDEX \"%w\"', name), ';')"
    " FROM sqlite_schema WHERE type = 'index' AND name GLOB '" PREFIX "*'";

/*
 * Sets *out to the statements that the query generates. If there are none, *out
 * stays NULL.
 */
static int generate(struct db *db, const char *query, char **out)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s, query);

    if (err == 1 && !postbag__col_is_null(&s, 0)) {
        *out = postbag__copy(postbag__col_text(&s, 0));
        if (*out == NULL)
            err = postbag__fail(&db->fault, POSTBAG_ENOMEM, "out of memory");
    }
    return postbag__sql_end(&s, err);
}

static int run_generated(struct db *db, const char *query)
{
    char *sql = NULL;
    int err = generate(db, query, &sql);

    if (sql != NULL) {
        err = postbag__begin(db, DB_FULL);
        if (err == POSTBAG_OK)
            err = postbag__db_end(db, postbag__exec(db, sql));
    }
    postbag__free(sql);
    return err;
}

int postbag__vacuum_check(struct db *reader)
{
    struct page_check check = {0};
    char *sql = NULL;
    int err = generate(reader, add_indexes, &sql);

    /* The temporary indexes take their pages from the freelist, and could overwrite
     * data if that is damaged. */
    if (sql != NULL)
        err = postbag__check_pages(reader, &check);
    postbag__free(sql);
    if (err == POSTBAG_OK && check.is_freelist_damaged)
        return postbag__fail(&reader->fault, POSTBAG_ECORRUPT,
            "the database is damaged: run postbag doctor");
    return err;
}

/* Returns ESCHEMA if an index is out of order according to SQLite's built-in
 * collations.  That happens if the application has replaced one of them, as ICU
 * does.  VACUUM re-sorts every non-BINARY index with the built-in collations.  It
 * would therefore break such an index for the application. */
static int check_collations(struct db *db)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT name FROM sqlite_schema t WHERE CASE WHEN type = 'table'"
        " AND EXISTS (SELECT 1 FROM pragma_index_list(t.name) l,"
        "  pragma_index_xinfo(l.name) WHERE coll NOT LIKE 'BINARY')"
        " THEN EXISTS (SELECT 1 FROM pragma_integrity_check(t.name)"
        "  WHERE integrity_check GLOB 'row *') END");

    if (err == 1)
        err = postbag__fail(&db->fault, POSTBAG_ESCHEMA,
            "an index of %s is not in SQLite's order",
            postbag__col_string(&s, 0));
    postbag__finish(&s);
    return err;
}

static int restore_auto_vacuum(struct db *db)
{
    int64_t mode = 0;
    int err = SQL_FIND(db,
        "SELECT value FROM outbox_meta WHERE key = '" META_AUTO_VACUUM "'",
        SQL_TO(&mode));

    if (err != 1)
        return err;
    return postbag__exec(
        db, mode == 1 ? "PRAGMA auto_vacuum = 1" : "PRAGMA auto_vacuum = 2");
}

static int rewrite(struct db *db)
{
    int err = postbag__exec(db, "PRAGMA ignore_check_constraints = ON");

    postbag__accept_quoted_strings(db);
    if (err == POSTBAG_OK)
        err = check_collations(db);
    if (err == POSTBAG_OK)
        err = run_generated(db, add_indexes);
    /* Checkpoint now, to move the new indexes into the database file.  Later the
     * file may be unable to grow, because VACUUM can fill the disk with its WAL. */
    if (err == POSTBAG_OK)
        err = postbag__wal_truncate(db);
    if (err == POSTBAG_OK)
        err = restore_auto_vacuum(db);
    if (err != POSTBAG_OK)
        return err;
    /* A successful VACUUM has read every page that is in use, so no damage is
     * left and the records of repairs can be deleted. */
    return postbag__exec(db,
        "VACUUM; DELETE FROM outbox_meta"
        " WHERE key IN ('" META_DAMAGE_FOUND "', '" META_AUTO_VACUUM "')");
}

int postbag__vacuum(struct db *db)
{
    int err = rewrite(db);
    const struct postbag_fault first = db->fault;
    int dropped = run_generated(db, drop_indexes);

    if (err == POSTBAG_ESCHEMA)
        return postbag__fail(&db->fault, err,
            "only the application can vacuum this schema: %s", first.text);
    return err == POSTBAG_OK ? dropped : postbag__pass(&db->fault, &first);
}
