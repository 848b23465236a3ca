/* SPDX-License-Identifier: MIT */
/* Rebuilds a damaged table from its readable rows.  rebuild.h describes how. */
#include "recovery/rebuild.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/mem.h"
#include "db/page_check.h"

/* A temporary table name that no application will use. */
#define BLANK "postbag_rebuild_7c1e94"

/* Limits on the search for the next readable row after a damaged page.  The search
 * starts at the last copied row, and tries the next EACH_ROWID rowids one by one.
 * Then its steps grow: each step is 1/STRIDE_DIVISOR of the distance searched so
 * far.  The search gives up after max_gap rowids. */
enum { EACH_ROWID = 16384, STRIDE_DIVISOR = 1024 };
static const int64_t max_gap = INT64_C(1) << 40;

/* Returns EIO if errno shows that a read from storage has failed, and otherwise
 * `result`.  SQLite reports a read() that fails with one of these errno values
 * as corruption, although the data may be intact.  The caller must clear errno
 * before it runs the statement. */
static int unless_read_failed(struct db *reader, int result)
{
    if (errno != EIO && errno != ENXIO && errno != ERANGE)
        return result;
    return postbag__fail(&reader->fault, POSTBAG_EIO,
        "cannot read the database from storage: trying again later");
}

#define CHECK_TABLE "SELECT integrity_check FROM pragma_integrity_check(?1)"

int postbag__table_is_damaged(struct db *reader, const char *table)
{
    struct stmt s;
    /* Load the schema first, so that damage there is not blamed on the table. */
    int result = postbag__check_compiles(reader, CHECK_TABLE);

    if (result != POSTBAG_OK)
        return result;
    errno = 0;
    result = SQL_GET_ROW(reader, &s, CHECK_TABLE, SQL_TEXT(table));
    if (result == POSTBAG_OK)
        result = strcmp(postbag__col_string(&s, 0), "ok") != 0;
    else if (result == POSTBAG_ECORRUPT)
        result = 1;
    if (result == 1)
        result = unless_read_failed(reader, result);
    postbag__finish(&s);
    return result;
}

int postbag__freelist_is_damaged(struct db *reader)
{
    struct page_check check = {0};
    int err;

    errno = 0;
    err = postbag__check_pages(reader, &check);
    if (err == POSTBAG_OK && check.is_freelist_unread &&
        !check.is_freelist_damaged) {
        check = (struct page_check){.hides_views = 1};
        err = postbag__check_pages(reader, &check);
    }
    if (err != POSTBAG_OK && err != POSTBAG_ESCHEMA)
        return err;
    if (err != POSTBAG_OK || check.is_freelist_damaged)
        return unless_read_failed(reader, 1);
    return 0;
}

/* ---- copying the rows ---- */

enum { READ_SQL_SIZE = 96 };

struct copy {
    struct db *db, *reader;
    /* SQL texts that run on `reader`.  `seek` finds the first rowid from ?1 on,
     * `below` finds the last rowid before ?1, and `fetch` reads the row ?1. */
    char seek[READ_SQL_SIZE], below[READ_SQL_SIZE], fetch[READ_SQL_SIZE];
    /* The INSERT into the new table, with a parameter for each column. */
    char *insert;
    int columns;
    struct rebuilt *out;
};

/*
 * Runs a query on the damaged table.  Returns 1 if `s` is on a row, 0 if there
 * is no row, and ECORRUPT for damage.  Any other error ends the rebuild.  The
 * caller must always finish `s`.
 */
static int read_at(
    struct copy *c, struct stmt *s, const char *sql, int64_t rowid)
{
    int found;

    errno = 0;
    found = SQL_SELECT(c->reader, s, sql, SQL_INT(rowid));
    if (found == POSTBAG_ECORRUPT)
        found = unless_read_failed(c->reader, found);
    if (found < 0)
        (void)postbag__pass(&c->db->fault, &c->reader->fault);
    return found;
}

/* Stores the query's rowid in *out, or `none` if the query returns no row. */
static int read_rowid(
    struct copy *c, const char *sql, int64_t from, int64_t none, int64_t *out)
{
    struct stmt s;
    int found = read_at(c, &s, sql, from);

    if (found >= 0)
        *out = found == 1 ? postbag__col_i64(&s, 0) : none;
    return postbag__sql_end(&s, found);
}

/*
 * Sets *next to the lowest rowid that is at least `from`, or to INT64_MAX at the
 * end of the table.
 *
 * If a valid page is in the wrong place, SQLite can skip rows without reporting an
 * error.  So if *next differs from `from`, this function looks up the row before
 * *next.  That row must be the last one copied.  Otherwise the result is ECORRUPT.
 */
static int find_next(struct copy *c, int64_t from, int64_t *next)
{
    int64_t before = 0;
    int err = read_rowid(c, c->seek, from, INT64_MAX, next);

    if (err != POSTBAG_OK || *next == from)
        return err;
    err = read_rowid(c, c->below, *next, 0, &before);
    if (err == POSTBAG_OK && (*next < from || before != c->out->last))
        return POSTBAG_ECORRUPT;
    return err;
}

/* Returns 1 if the row was copied, 0 if it is missing or damaged, or an error. */
static int copy_row(struct copy *c, int64_t rowid)
{
    struct stmt row;
    int found = read_at(c, &row, c->fetch, rowid);
    int err = POSTBAG_OK;

    if (found == 1)
        err = SQL_RUN(c->db, c->insert, SQL_COLUMNS(&row, 0, c->columns));
    postbag__finish(&row);
    if (found != 1)
        return found == POSTBAG_ECORRUPT ? 0 : found;
    /* A constraint or an index expression has refused the row.  Treat it like a
     * damaged row, and go on without it. */
    if (err == POSTBAG_EINVAL || err == POSTBAG_ESCHEMA)
        return 0;
    return err == POSTBAG_OK ? 1 : err;
}

/*
 * Sets *next to the rowid to try after `failed`, which was unreadable.  That is
 * normally failed + 1.
 *
 * In a long unreadable stretch, trying every rowid would take too long.  So once
 * `failed` is EACH_ROWID or more past the last copied row, this function tries to
 * skip all rowids up to `far`.  A skip could pass over a readable row, so the
 * function first searches backwards from `far`.  It skips if that search finds no
 * row above `failed`, or if the search itself runs into damage.
 */
static int step_over(struct copy *c, int64_t failed, int64_t *next)
{
    int64_t gap = failed - c->out->last;
    int64_t far = failed + gap / STRIDE_DIVISOR;
    int64_t before = 0;
    int err;

    *next = failed + 1;
    if (gap < EACH_ROWID)
        return POSTBAG_OK;
    err = read_rowid(c, c->below, far + 1, 0, &before);
    if (err == POSTBAG_ECORRUPT || (err == POSTBAG_OK && before <= failed))
        *next = far + 1;
    return err == POSTBAG_ECORRUPT ? POSTBAG_OK : err;
}

static int copy_rows(struct copy *c)
{
    struct rebuilt *out = c->out;
    int64_t at = 1;
    int err = POSTBAG_OK;

    while (err == POSTBAG_OK && at - out->last < max_gap) {
        int64_t next = 0;

        err = find_next(c, at, &next);
        if (err == POSTBAG_ECORRUPT) {
            out->is_end_lost = 1;
            if (next == INT64_MAX)
                return POSTBAG_OK;
            err = step_over(c, at, &at);
            continue;
        }
        if (err != POSTBAG_OK || next > INT64_MAX - 2 * max_gap)
            return err;
        err = copy_row(c, next);
        if (err < 0)
            return err;
        if (err == 1 && out->is_end_lost && next > out->last + 1)
            postbag__gaps_add(&out->gaps, out->last + 1, next - 1);
        if (err == 1)
            out->last = next;
        out->is_end_lost = err == 0;
        at = next + 1;
        err = POSTBAG_OK;
    }
    return err;
}

static int compose_read(struct copy *c, char sql[READ_SQL_SIZE],
    const char *what, const char *table, const char *where)
{
    (void)snprintf(sql, READ_SQL_SIZE,
        "SELECT %s FROM %s WHERE rowid %s LIMIT 1", what, table, where);
    return postbag__db_pass(
        c->db, c->reader, postbag__check_compiles(c->reader, sql));
}

/* Builds the INSERT for the new table, and checks that it compiles.  It fails to
 * compile if one of the application's indexes uses an SQL function that this
 * connection lacks.  Without this check, every INSERT would fail later, and all
 * rows would be counted as lost. */
static int compose_insert(struct copy *c, const char *table)
{
    struct stmt s;
    int err = SQL_GET_ROW(c->db, &s,
        "SELECT 'INSERT INTO ' || ?1 || ' VALUES (' || group_concat('?')"
        " || ')', count(*) FROM pragma_table_info(?1)",
        SQL_TEXT(table));

    if (err == POSTBAG_OK) {
        c->columns = (int)postbag__col_i64(&s, 1);
        c->insert = postbag__copy(postbag__col_text(&s, 0));
        if (c->insert == NULL)
            err = postbag__fail(&c->db->fault, POSTBAG_ENOMEM, "out of memory");
    }
    postbag__finish(&s);
    return err == POSTBAG_OK ? postbag__check_compiles(c->db, c->insert) : err;
}

static int copy_table(struct copy *c, const char *table)
{
    int err = compose_read(c, c->seek, "rowid", table, ">= ?1 ORDER BY rowid");

    if (err == POSTBAG_OK)
        err = compose_read(
            c, c->below, "rowid", table, "< ?1 ORDER BY rowid DESC");
    if (err == POSTBAG_OK)
        err = compose_read(c, c->fetch, "*", table, "= ?1");
    if (err == POSTBAG_OK)
        err = compose_insert(c, table);
    if (err == POSTBAG_OK)
        err = copy_rows(c);
    postbag__free(c->insert);
    return err;
}

/* ---- the schema ---- */

/* Creates the empty table BLANK, with as many indexes as `table` has.  The new
 * B-trees will replace those of the damaged table.  The columns need not match,
 * because all empty B-trees of one kind look the same.  The name of each new index
 * ends in a number: the sqlite_schema rowid of the index to be replaced. */
static int create_blanks(struct db *db, struct db *reader, const char *table)
{
    struct stmt s;
    int err = SQL_SELECT(reader, &s,
        "SELECT 'CREATE TABLE " BLANK "(x);' || ifnull(group_concat("
        " 'CREATE INDEX " BLANK "_' || rowid || ' ON " BLANK "(x)', ';'), '')"
        " FROM sqlite_schema WHERE tbl_name = ?1 AND type = 'index'",
        SQL_TEXT(table));

    if (err == 1)
        err = postbag__exec(db, postbag__col_string(&s, 0));
    else
        err = postbag__pass(&db->fault, &reader->fault);
    postbag__finish(&s);
    return err;
}

/* Gives `table` and its indexes the empty root pages that create_blanks made,
 * and deletes the temporary entries from sqlite_schema.  Other connections
 * reload the schema, because create_blanks has changed the schema cookie.  Our
 * own connection reloads it at writable_schema = RESET. */
static int swap_roots(struct db *db, const char *table)
{
    int err;
    int reset;

    postbag__db_defend(db, 0);
    err = postbag__exec(db, "PRAGMA writable_schema = ON");
    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "UPDATE sqlite_schema AS old SET rootpage = (SELECT rootpage"
            " FROM sqlite_schema WHERE tbl_name = '" BLANK "' AND name ="
            "  tbl_name || iif(old.type = 'table', '', '_' || old.rowid))"
            " WHERE tbl_name = ?1 AND rootpage > 0",
            SQL_TEXT(table));
    if (err == POSTBAG_OK)
        err = postbag__exec(
            db, "DELETE FROM sqlite_schema WHERE tbl_name = '" BLANK "'");
    reset = postbag__exec(db, "PRAGMA writable_schema = RESET");
    postbag__db_defend(db, 1);
    return err == POSTBAG_OK ? reset : err;
}

int postbag__table_rebuild(
    struct db *db, struct db *reader, const char *table, struct rebuilt *out)
{
    struct copy c = {.db = db, .reader = reader, .out = out};
    int err = create_blanks(db, reader, table);

    memset(out, 0, sizeof(*out));
    if (err == POSTBAG_OK)
        err = swap_roots(db, table);
    return err == POSTBAG_OK ? copy_table(&c, table) : err;
}
