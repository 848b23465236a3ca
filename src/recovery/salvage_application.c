/* SPDX-License-Identifier: MIT */
/*
 * Copies the application's schema and rows from a damaged database to a new one.
 *
 * The old sqlite_schema may be damaged like any other table.  So its entries are
 * first salvaged into the table `lines` of a separate database.  That database
 * keeps our working tables apart from the application's, whose names could be the
 * same.
 *
 * Ordinary tables are copied first.  Virtual tables follow, since they store their
 * rows in ordinary ones.  Indexes, triggers and views come last.
 */
#include "recovery/salvage_application.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "db/db.h"
#include "db/stand_in.h"
#include "recovery/salvage_opaque.h"

#define PLAIN \
    " FROM lines WHERE typeof(name) = 'text' AND sql LIKE 'CREATE %'" \
    " AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND type "
static const char tables[] =
    "SELECT type, name, sql" PLAIN
    "= 'table' AND sql NOT LIKE 'CREATE VIRTUAL %' ORDER BY rowid";
static const char virtual_tables[] =
    "SELECT type, name, sql" PLAIN
    "= 'table' AND sql LIKE 'CREATE VIRTUAL %' ORDER BY rowid";
static const char others[] = "SELECT type, name, sql" PLAIN
                             "IN ('index', 'trigger', 'view') ORDER BY rowid";
/* Finds out which of SQLite's internal tables, such as sqlite_stat1, the old
 * database has.  For each, it selects the name and a CREATE statement. */
static const char internal_tables[] =
    "SELECT 'table', column1, 'CREATE TABLE IF NOT EXISTS ' || column1"
    " || column2 FROM (VALUES ('sqlite_sequence', '(name,seq)'),"
    " ('sqlite_stat1', '(tbl,idx,stat)'),"
    " ('sqlite_stat4', '(tbl,idx,neq,nlt,ndlt,sample)'))"
    " WHERE column1 IN (SELECT name FROM lines)";
/* Selects the invalid entries of the old schema.  An index entry whose `sql` is
 * NULL is valid: SQLite stores the index of a constraint that way. */
static const char no_lines[] =
    "SELECT 'schema', 'line ' || rowid, NULL FROM lines WHERE NOT ifnull("
    "typeof(name) = 'text' AND type IN ('table', 'index', 'trigger', 'view')"
    " AND (sql LIKE 'CREATE %' OR sql IS NULL AND type = 'index'), 0)";

/*
 * Returns 1 if this name belongs to one of Postbag's own schema objects.  Triggers
 * have their own namespace, so a trigger's name is compared only with those of
 * other triggers.
 */
static int is_ours(struct salvage *s, const char *kind, const char *name)
{
    return SQL_FIND(s->to,
        "SELECT 1 FROM main.sqlite_schema WHERE rowid <= ?1"
        " AND name = ?2 COLLATE NOCASE"
        " AND (type = 'trigger') = (?3 = 'trigger')",
        SQL_INT(s->ours_upto), SQL_TEXT(name), SQL_TEXT(kind));
}

static int is_fatal(int err)
{
    return err == POSTBAG_ENOMEM || err == POSTBAG_ENOSPC || err == POSTBAG_EIO;
}

/* ---- one definition ---- */

struct line {
    const char *kind, *name, *sql;
};

static int copy_opaque(struct salvage *s, const struct line *l, int *whole_out)
{
    if (strcmp(l->kind, "table") == 0)
        return postbag__salvage_opaque_table(s, l->name, whole_out);
    return strcmp(l->kind, "index") == 0
               ? postbag__salvage_opaque_index(s, l->name)
               : POSTBAG_ENOTFOUND;
}

/* Creates an object in the new database and, for a table, copies its rows.
 *
 * The CREATE statement fails if it needs a collation or function that only the
 * application has.  The table or index is then copied as it is stored, without
 * evaluating its definition.  If that is impossible too, the object is reported as
 * left out. */
static int create(struct salvage *s, const struct line *l, int *whole_out)
{
    /* l->sql comes from the damaged file, so other text may follow the CREATE
     * statement.  SQL_RUN runs only the first statement, and ignores the rest. */
    int err = SQL_RUN(s->to, l->sql);
    const struct postbag_fault why = s->to->fault;

    if (err == POSTBAG_OK && strcmp(l->kind, "table") == 0)
        return postbag__salvage_copy(s, l->name, whole_out);
    if (err == POSTBAG_OK || is_fatal(err))
        return err;
    err = err == POSTBAG_ESCHEMA ? copy_opaque(s, l, whole_out)
                                 : POSTBAG_ENOTFOUND;
    return err == POSTBAG_ENOTFOUND
               ? postbag__salvage_leave_out(s, l->kind, l->name, why.text)
               : err;
}

/* Copies one schema object other than a virtual table.  If the object is a table
 * that lost rows, its name is added to the list `spoilt` in s->lines.  take_virtual
 * uses that list to leave out virtual tables whose data is incomplete. */
static int take_plain(struct salvage *s, const struct line *l)
{
    int is_whole = 1;
    int err = postbag__salvage_is_opaque(s, l->name);

    if (err >= 0)
        err = err == 1 ? copy_opaque(s, l, &is_whole) : POSTBAG_ENOTFOUND;
    if (err == POSTBAG_ENOTFOUND)
        err = create(s, l, &is_whole);
    if (err != POSTBAG_OK || is_whole)
        return err;
    err =
        SQL_RUN(&s->lines, "INSERT INTO spoilt VALUES (?1)", SQL_TEXT(l->name));
    return err < 0 ? postbag__pass(&s->to->fault, &s->lines.fault) : err;
}

/*
 * Creates and copies one of SQLite's own tables.  sqlite_sequence is only
 * created here; copy_numbers fills it later.
 */
static int take_internal(struct salvage *s, const struct line *l)
{
    int err = postbag__salvage_edit_schema(s->to, l->sql, SQL_END);

    return err != POSTBAG_OK || strcmp(l->name, "sqlite_sequence") == 0
               ? err
               : postbag__salvage_copy(s, l->name, NULL);
}

/* ---- virtual tables ---- */

/* Checks that SQLite accepts the entry as a virtual table.  An invalid
 * definition would make the whole database impossible to open. */
static int is_understood(struct db *to, const char *name)
{
    int err = SQL_FIND(to,
        "SELECT 1 FROM pragma_table_list(?1)"
        " WHERE schema = 'main' AND type = 'virtual'",
        SQL_TEXT(name));

    if (err == 0)
        err = postbag__fail(&to->fault, POSTBAG_EINVAL,
            "its definition is not a valid virtual table");
    return err < 0 ? err : POSTBAG_OK;
}

static int try_line(struct db *to, const struct line *l)
{
    int err = postbag__exec(to, "SAVEPOINT line");
    int undone;

    if (err != POSTBAG_OK)
        return err;
    /* Insert the schema entry directly, as SQLite's .dump does.  CREATE VIRTUAL
     * TABLE would try to create the shadow tables, which are already copied. */
    err = postbag__salvage_edit_schema(to,
        "INSERT INTO main.sqlite_schema VALUES ('table', ?1, ?1, 0, ?2)",
        SQL_TEXT(l->name), SQL_TEXT(l->sql), SQL_END);
    if (err == POSTBAG_OK)
        err = is_understood(to, l->name);
    if (err == POSTBAG_OK)
        return postbag__exec(to, "RELEASE line");
    undone = postbag__exec(to, "ROLLBACK TO line; RELEASE line");
    return undone == POSTBAG_OK ? err : undone;
}

/* Copies a virtual table.  Its data is stored in ordinary "shadow" tables.  If
 * one of those has lost rows, the virtual table is left out, because even DROP
 * TABLE might fail on it.  The shadow tables are kept, and can still be read. */
static int take_virtual(struct salvage *s, const struct line *l)
{
    int err = SQL_FIND(&s->lines,
        "SELECT 1 FROM spoilt WHERE substr(name, 1, length(?1) + 1)"
        " = ?1 || '_' COLLATE NOCASE AND (substr(name, length(?1) + 2) IN"
        " ('config', 'content', 'data', 'docsize', 'idx', 'segdir', 'segments',"
        "  'stat', 'node', 'parent', 'rowid')"
        " OR ?2 NOT LIKE '%USING fts%' AND ?2 NOT LIKE '%USING rtree%')",
        SQL_TEXT(l->name), SQL_TEXT(l->sql));

    if (err < 0)
        return postbag__pass(&s->to->fault, &s->lines.fault);
    if (err > 0)
        return postbag__salvage_leave_out(s, l->kind, l->name,
            "rows of its tables are lost: they are plain tables now; rebuild "
            "it from them under another name");
    err = try_line(s->to, l);
    if (err == POSTBAG_OK || is_fatal(err))
        return err;
    return postbag__salvage_leave_out(s, l->kind, l->name, s->to->fault.text);
}

/* ---- the whole schema ---- */

static int take_no_line(struct salvage *s, const struct line *l)
{
    return postbag__salvage_leave_out(
        s, l->kind, l->name, "it is not a valid schema entry");
}

static int take_each(struct salvage *s, const char *query,
    int (*take)(struct salvage *s, const struct line *l))
{
    struct stmt x;
    int err = POSTBAG_OK;
    int got = SQL_SELECT(&s->lines, &x, query);

    for (; got == 1; got = postbag__row(&x)) {
        const struct line l = {postbag__col_text(&x, 0),
            postbag__col_text(&x, 1), postbag__col_text(&x, 2)};

        err = is_ours(s, l.kind, l.name);
        if (err == 0)
            err = take(s, &l);
        else if (err == 1)
            err = POSTBAG_OK;
        if (err != POSTBAG_OK)
            break;
    }
    if (got < 0)
        err = postbag__pass(&s->to->fault, &s->lines.fault);
    postbag__finish(&x);
    return err;
}

/* Raises a table's AUTOINCREMENT counter in the new database.  The current row
 * of `number` has the table's name and its old counter. */
static int set_number(struct db *to, struct stmt *number)
{
    int err = SQL_RUN(to,
        "INSERT INTO main.sqlite_sequence SELECT ?1, ?2 WHERE NOT EXISTS"
        " (SELECT 1 FROM main.sqlite_sequence WHERE name = ?1) AND EXISTS"
        " (SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND name = "
        "?1)",
        SQL_COLUMNS(number, 0, 2));

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(to,
        "UPDATE main.sqlite_sequence SET seq = max(seq, ?2) WHERE name = ?1",
        SQL_COLUMNS(number, 0, 2));
}

/* Copies the AUTOINCREMENT counters, so that no number is reused even if its
 * row is lost. */
static int copy_numbers(struct salvage *s)
{
    struct stmt x;
    int got;
    int err = SQL_FIND(s->to,
        "SELECT 1 FROM main.sqlite_schema WHERE name = 'sqlite_sequence'");

    if (err != 1)
        return err;
    err = postbag__salvage_aside(s, "sqlite_sequence", "numbers");
    if (err != POSTBAG_OK)
        return err;
    got = SQL_SELECT(&s->lines, &x,
        "SELECT name, max(seq) FROM numbers WHERE typeof(name) = 'text'"
        " AND typeof(seq) = 'integer' GROUP BY name");
    while (got == 1 && (err = set_number(s->to, &x)) == POSTBAG_OK)
        got = postbag__row(&x);
    if (got < 0)
        err = postbag__pass(&s->to->fault, &s->lines.fault);
    postbag__finish(&x);
    return err;
}

/* Copies a header field that belongs to the application, such as user_version. */
static int copy_header(struct salvage *s, const char *pragma)
{
    char sql[64];
    int64_t n = 0;

    if (postbag__db_pragma(s->from, pragma, &n) != POSTBAG_OK)
        return POSTBAG_OK;
    (void)snprintf(sql, sizeof(sql), "PRAGMA %s = %lld", pragma, (long long)n);
    return postbag__exec(s->to, sql);
}

int postbag__salvage_application(struct salvage *s)
{
    int err = SQL_GET(s->to, "SELECT max(rowid) FROM main.sqlite_schema",
        SQL_TO(&s->ours_upto));

    postbag__stand_in_collations(s->from);
    postbag__accept_quoted_strings(s->to);
    if (err == POSTBAG_OK)
        err = postbag__add_append_collations(s->to);
    /* An old row may violate a CHECK that was added later, and must still be
     * copied. */
    if (err == POSTBAG_OK)
        err = postbag__exec(s->to, "PRAGMA ignore_check_constraints=ON");
    if (err == POSTBAG_OK)
        err = postbag__salvage_aside(s, "sqlite_schema", "lines");
    if (err == POSTBAG_OK)
        err = take_each(s, no_lines, take_no_line);
    if (err == POSTBAG_OK)
        err = take_each(s, tables, take_plain);
    if (err == POSTBAG_OK)
        err = take_each(s, internal_tables, take_internal);
    if (err == POSTBAG_OK)
        err = copy_numbers(s);
    if (err == POSTBAG_OK)
        err = take_each(s, virtual_tables, take_virtual);
    if (err == POSTBAG_OK)
        err = take_each(s, others, take_plain);
    if (err == POSTBAG_OK)
        err = copy_header(s, "user_version");
    return err == POSTBAG_OK ? copy_header(s, "application_id") : err;
}
