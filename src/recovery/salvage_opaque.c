/* SPDX-License-Identifier: MIT */
/* Copies tables and indexes whose definitions need a collation or function of
 * the application.  salvage_opaque.h describes how. */
#include "recovery/salvage_opaque.h"

#include "base/error.h"
#include "db/db.h"
#include "db/stand_in.h"

/* Temporary names in the new database. */
/* A staging table with the entries of the old B-tree, in their order. */
#define STAGE "`postbag stage`"
/* An empty table whose B-tree becomes the new index. */
#define TREE "postbag tree"
/* An imposter table on the B-tree of TREE.  ("Imposter table" is SQLite's term for
 * a second table definition on an existing B-tree.)  We insert the index entries
 * through this table.  The entries may contain NULL. */
#define ENTRIES "`postbag entries`"
/* An imposter table on the B-tree of the indexed table.  It shows only the rows'
 * keys, to check which index entries belong to an existing row. */
#define KEYS "`postbag keys`"

/* ---- the statements ---- */

/* A "plan" is one result row whose columns hold the SQL statements that copy an
 * object.  It is generated from the old schema, and this enum names its
 * columns.  The plan_of_* functions return 1 if they found a plan, 0 if not, or
 * an error. */
enum {
    CREATE,
    COLUMNS,
    CREATE_STAGE,
    READ_UP,
    READ_DOWN,
    WRITE_STAGE,
    FILL,
    /* Only the plan of an index has the following statements. */
    DEFINE_OLD,
    DEFINE_ENTRIES,
    DEFINE_KEYS,
    IS_COMPLETE,
    REINDEX
};

/*
 * SQL: two common table expressions that describe ?1, which is an index or a
 * WITHOUT ROWID table.
 * - `x` has one row for each field in the records of ?1.
 * - `f` has a single row, with the number of fields and the statements that create
 *   and fill the staging table STAGE.
 */
#define FIELDS \
    "WITH x AS (SELECT *, 'c' || seqno AS c, iif(desc, ' DESC', '') AS up," \
    "  printf('c%d COLLATE postbag_append_%d', seqno, desc) AS appended" \
    "  FROM pragma_index_xinfo(?1))," \
    " f AS (SELECT count(*) AS n, group_concat(c) AS cs," \
    "  printf('CREATE TABLE " STAGE "(%s)', group_concat(c)) AS stage," \
    "  printf('INSERT INTO " STAGE "(%s, rowid) VALUES (%s, ?)'," \
    "   group_concat(c), group_concat('?')) AS write FROM x)"

/* Plans the copy of a table whose primary key uses none of the application's own
 * collations.  The plan only creates a plain table with the same layout.  The
 * ordinary code for copying rows then fills that table. */
static int plan_of_table(struct db *from, struct stmt *plan, const char *name)
{
    return SQL_SELECT(from, plan,
        "SELECT printf('CREATE TABLE \"%w\"(%s%s', ?1, names, ifnull("
        " ', PRIMARY KEY(' || (SELECT group_concat("
        "  printf('\"%w\" COLLATE %s %s', name, coll, iif(desc, 'DESC', '')))"
        "  FROM pragma_index_xinfo(?1) WHERE key)"
        " || ')) WITHOUT ROWID', ')')), 0"
        " FROM (SELECT group_concat(printf('\"%w\"%s', name,"
        "  iif(pk AND NOT EXISTS"
        "  (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk'),"
        "  ' INTEGER PRIMARY KEY', ''))) AS names"
        "  FROM pragma_table_xinfo(?1) WHERE hidden <> 2) WHERE names NOT NULL",
        SQL_TEXT(name));
}

/*
 * Plans the copy of a WITHOUT ROWID table whose key uses one of the application's
 * own collations.  We lack that collation.  The new table uses a substitute
 * collation, which sorts each inserted key after all existing keys.  So the rows
 * keep their old order.
 *
 * In a damaged file, a misplaced page can make a key appear twice.  The substitute
 * collation cannot detect duplicates, so the plan removes them with GROUP BY.
 */
static int plan_of_ordered_table(
    struct db *from, struct stmt *plan, const char *name)
{
    return SQL_SELECT(from, plan,
        FIELDS
        " SELECT printf('CREATE TABLE \"%w\"(%s, PRIMARY KEY(%s))"
        " WITHOUT ROWID',"
        "  ?1, cs, (SELECT group_concat(appended || up) FROM x WHERE key)),"
        " n, stage, scan || up, scan || iif(desc, '', ' DESC'), write,"
        " printf('INSERT OR IGNORE INTO \"%w\" SELECT * FROM " STAGE
        " WHERE rowid IN (SELECT min(rowid) FROM " STAGE " GROUP BY %s)"
        " ORDER BY rowid', ?1, (SELECT group_concat(c) FROM x WHERE key))"
        " FROM f, (SELECT up, desc, printf('SELECT %s FROM \"%w\""
        " INDEXED BY \"%w\" ORDER BY \"%w\" COLLATE \"%w\"',"
        "  (SELECT group_concat(printf('\"%w\"', name)) FROM x), ?1,"
        "  (SELECT name FROM pragma_index_list(?1) WHERE origin = 'pk'),"
        "  name, coll) AS scan FROM x WHERE seqno = 0)"
        " WHERE EXISTS (SELECT 1 FROM x WHERE key"
        "  AND upper(coll) NOT IN ('BINARY', 'NOCASE', 'RTRIM'))",
        SQL_TEXT(name));
}

/*
 * Generates the statements that copy the index `name` of `table`.  In the SQL:
 * - `ks` lists the table's primary key columns.  It is NULL for a rowid table.
 * - `refs` lists the index fields that identify a table row.  They hold the row's
 *   primary key or its rowid.
 */
static int plan_of_index(
    struct db *from, struct stmt *plan, const char *name, const char *table)
{
    return SQL_SELECT(from, plan,
        FIELDS
        ", k AS (SELECT group_concat('c' || seqno) AS ks, ifnull(group_concat("
        "  (SELECT c FROM x WHERE x.cid = p.cid)),"
        "  (SELECT 'c' || (n - 1) FROM f)) AS refs"
        "  FROM pragma_index_xinfo(?2) p WHERE key),"
        " t AS (SELECT printf('\"postbag old %w\"', ?1) AS old,"
        "  'CREATE TABLE %s(%s, PRIMARY KEY(%s)) WITHOUT ROWID' AS tree,"
        "  printf('FROM " STAGE " WHERE (%s) IN"
        " (SELECT %s FROM " KEYS ")', refs,"
        "   ifnull(replace(ks, 'c', '+c'), 'rowid')) AS kept FROM k)"
        " SELECT printf(tree, '`" TREE "`', 'c', 'c'), n, stage,"
        " 'SELECT * FROM ' || old,"
        " 'SELECT * FROM ' || old || ' ORDER BY c0 DESC',"
        " write, 'INSERT OR IGNORE INTO " ENTRIES " SELECT * ' || kept"
        "  || ' ORDER BY rowid',"
        " printf(tree, old, cs, cs),"
        " printf(tree, '" ENTRIES "', cs,"
        "  (SELECT group_concat(appended || up) FROM x)),"
        " printf(iif(ks IS NULL, 'CREATE TABLE %s(c)', tree),"
        "  '" KEYS "', ks, ks),"
        " printf('SELECT 1 WHERE ?1 = (SELECT count(*) FROM (SELECT DISTINCT %s"
        " %s)) AND (%d AND ?2 OR ?1 = (SELECT count(*) FROM " KEYS "))',"
        "  refs, kept, partial),"
        " printf('REINDEX main.\"%w\"', ?1)"
        " FROM f, k, t, pragma_index_list(?2) WHERE name = ?1",
        SQL_TEXT(name), SQL_TEXT(table));
}

struct job {
    struct salvage *s;
    const char *name;
    /* The object's old schema row: type, name, tbl_name, sql and rootpage. */
    struct stmt line;
    struct stmt plan;
    struct salvage_table copied;
};

static const char *step(struct job *j, int which)
{
    return postbag__col_string(&j->plan, which);
}

/* Converts the result of a query on db to OK, ENOTFOUND or an error.  An
 * unreadable row counts as not found. */
static int require(struct job *j, struct db *db, int found)
{
    if (found == 0 || found == POSTBAG_ECORRUPT || found == POSTBAG_ESCHEMA)
        return POSTBAG_ENOTFOUND;
    return found == 1 ? POSTBAG_OK
                      : postbag__pass(&j->s->to->fault, &db->fault);
}

static int find_line(struct job *j)
{
    int is_taken = SQL_FIND(j->s->to,
        "SELECT 1 FROM sqlite_schema WHERE type <> 'trigger'"
        " AND name = ?1 COLLATE NOCASE",
        SQL_TEXT(j->name));

    if (is_taken != 0)
        return is_taken == 1 ? POSTBAG_ENOTFOUND : is_taken;
    return require(j, &j->s->lines,
        SQL_SELECT(&j->s->lines, &j->line,
            "SELECT type, name, iif(type = 'table', name, tbl_name), sql,"
            " rootpage FROM lines"
            " WHERE name = ?1 AND type IN ('table', 'index')",
            SQL_TEXT(j->name)));
}

/*
 * Returns 1 if a table or index is "opaque".  This means that our SQLite and the
 * application's SQLite might evaluate its definition differently.  There are two
 * cases:
 * - The table has a generated column.  The column's expression may fail for an old
 *   row, or give a value that differs from the stored one.
 * - The application has replaced NOCASE, RTRIM, lower, upper or LIKE, as ICU does.
 *   We assume this if an index uses one of them and integrity_check also finds rows
 *   missing from any index of the same table.
 */
int postbag__salvage_is_opaque(struct salvage *s, const char *name)
{
    int found = SQL_FIND(s->from,
        "SELECT 1 FROM pragma_table_xinfo(?1) WHERE hidden"
        " UNION ALL SELECT 1 FROM sqlite_schema i WHERE CASE WHEN"
        " type = 'index' AND (name = ?1 OR tbl_name = ?1 AND sql IS NULL)"
        " AND (sql LIKE '%lower%' OR sql LIKE '%upper%' OR sql LIKE '%like%'"
        "  OR EXISTS (SELECT 1 FROM pragma_index_xinfo(i.name)"
        "   WHERE upper(coll) IN ('NOCASE', 'RTRIM')))"
        " THEN EXISTS (SELECT 1 FROM pragma_integrity_check(i.tbl_name)"
        "  WHERE integrity_check GLOB 'row * missing from index *') END",
        SQL_TEXT(name));

    return found == POSTBAG_ENOMEM
               ? postbag__pass(&s->to->fault, &s->from->fault)
               : found == 1;
}

/* ---- copying a B-tree in its order ---- */

/* Reads the old B-tree into the staging table, and stops at an unreadable page.
 * `which` is READ_UP to start at the first entry, or READ_DOWN to start at the
 * last.
 *
 * Each entry gets a rowid in the staging table, chosen so that sorting by rowid
 * gives the B-tree's order.  READ_UP assigns rowids upwards from INT64_MIN, and
 * READ_DOWN assigns negative rowids downwards from near 0. */
static int scan(struct job *j, int which)
{
    struct db *from = j->s->from;
    int columns = (int)postbag__col_i64(&j->plan, COLUMNS);
    struct stmt read;
    int err = POSTBAG_OK;
    int got = SQL_SELECT(from, &read, step(j, which));

    for (; got == 1; got = postbag__row(&read)) {
        int64_t n = ++j->copied.rows;

        err = SQL_RUN(j->s->to, step(j, WRITE_STAGE),
            SQL_COLUMNS(&read, 0, columns),
            SQL_INT(which == READ_UP ? INT64_MIN + n : -n));
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&read);
    if (got == POSTBAG_ENOMEM)
        return postbag__pass(&j->s->to->fault, &from->fault);
    if (got < 0) {
        j->copied.holes = 1;
        j->copied.fault = from->fault;
    }
    return err;
}

static int copy_in_order(struct job *j)
{
    struct db *to = j->s->to;
    int err = postbag__exec(to, step(j, CREATE_STAGE));

    if (err == POSTBAG_OK)
        err = scan(j, READ_UP);
    if (err == POSTBAG_OK && j->copied.holes > 0)
        err = scan(j, READ_DOWN);
    if (err == POSTBAG_OK)
        err = postbag__exec(to, step(j, FILL));
    j->copied.damaged = j->copied.rows - postbag__changes(to);
    j->copied.rows -= j->copied.damaged;
    return err;
}

/*
 * Removes the imposter tables and the staging table. The PRAGMA makes SQLite
 * reload the schema, and imposter tables do not survive a reload.
 */
static int drop_stage(struct db *to)
{
    return postbag__exec(
        to, "PRAGMA writable_schema = RESET; DROP TABLE IF EXISTS " STAGE);
}

/* Overwrites the sqlite_schema entry of the plain table `table` with the
 * original definition.  Its B-tree thereby becomes the real table or index. */
static int adopt(struct job *j, const char *table)
{
    return postbag__salvage_edit_schema(j->s->to,
        "UPDATE sqlite_schema SET (type, name, tbl_name, sql) = (?, ?, ?, ?)"
        " WHERE type = 'table' AND name = ?",
        SQL_TEXT(postbag__col_text(&j->line, 0)), SQL_TEXT(j->name),
        SQL_TEXT(postbag__col_text(&j->line, 2)),
        SQL_TEXT(postbag__col_text(&j->line, 3)), SQL_TEXT(table), SQL_END);
}

/* ---- an index ---- */

static int define_over(struct job *j, const char *table, int which)
{
    int64_t root = 0;
    int err = SQL_GET(j->s->to,
        "SELECT rootpage FROM sqlite_schema WHERE type = 'table'"
        " AND name = ?1 COLLATE NOCASE",
        SQL_TEXT(table), SQL_TO(&root));

    return err == POSTBAG_OK
               ? postbag__define_imposter(j->s->to, root, step(j, which))
               : err;
}

/* Copies the old index's entries into the B-tree that will become the new index.
 * For now, that B-tree belongs to the placeholder table TREE.  Returns 1 if the
 * copy has one entry for each indexed row, 0 if not, or an error. */
static int fill_index(struct job *j)
{
    struct salvage *s = j->s;
    int err = postbag__define_imposter(
        s->from, postbag__col_i64(&j->line, 4), step(j, DEFINE_OLD));

    if (err != POSTBAG_OK)
        err = require(j, s->from, err);
    if (err == POSTBAG_OK)
        err = define_over(j, TREE, DEFINE_ENTRIES);
    if (err == POSTBAG_OK)
        err = define_over(j, postbag__col_text(&j->line, 2), DEFINE_KEYS);
    if (err == POSTBAG_OK)
        err = copy_in_order(j);
    if (err == POSTBAG_OK)
        err = SQL_FIND(s->to, step(j, IS_COMPLETE), SQL_INT(j->copied.rows),
            SQL_INT(j->copied.holes == 0));
    return err == POSTBAG_ESCHEMA || err == POSTBAG_ENOTFOUND ? 0 : err;
}

/* Installs the copied index of a UNIQUE or PRIMARY KEY constraint.  Even an
 * incomplete copy is installed, because the table needs the index.
 *
 * We then try REINDEX, since a rebuilt index is usually more reliable than a copy.
 * But for some indexes, our SQLite could compute other values than the
 * application's SQLite did (postbag__salvage_is_opaque).  A complete copy of such
 * an index is left as it is. */
static int adopt_constraint(struct job *j, int is_complete)
{
    int err = adopt(j, TREE);

    if (err == POSTBAG_OK && is_complete)
        err = postbag__salvage_is_opaque(j->s, j->name);
    if (err != 0)
        return err < 0 ? err : POSTBAG_OK;
    err = postbag__exec(j->s->to, step(j, REINDEX));
    if (err != POSTBAG_ESCHEMA && err != POSTBAG_EINVAL)
        return err;
    return is_complete && err == POSTBAG_ESCHEMA
               ? POSTBAG_OK
               : postbag__salvage_leave_out(j->s, "index", j->name,
                     "it is incomplete: run REINDEX in the application");
}

static int copy_index(struct job *j)
{
    struct db *to = j->s->to;
    int err = postbag__exec(to, step(j, CREATE));
    int is_complete = err == POSTBAG_OK ? fill_index(j) : err;

    err = is_complete < 0 ? is_complete : drop_stage(to);
    if (err != POSTBAG_OK)
        return err;
    if (postbag__col_is_null(&j->line, 3))
        return adopt_constraint(j, is_complete);
    if (is_complete)
        return adopt(j, TREE);
    err = postbag__exec(to, "DROP TABLE `" TREE "`");
    return err == POSTBAG_OK ? POSTBAG_ENOTFOUND : err;
}

int postbag__salvage_opaque_index(struct salvage *s, const char *name)
{
    struct job j = {.s = s, .name = name};
    int err = find_line(&j);

    if (err == POSTBAG_OK)
        err = require(&j, s->from,
            plan_of_index(
                s->from, &j.plan, name, postbag__col_text(&j.line, 2)));
    if (err == POSTBAG_OK)
        err = copy_index(&j);
    postbag__finish(&j.plan);
    postbag__finish(&j.line);
    return err;
}

/* ---- a table ---- */

static int copy_rows(struct job *j, int *whole_out)
{
    int err = postbag__exec(j->s->to, step(j, CREATE));

    if (err != POSTBAG_OK)
        return err;
    if (postbag__col_i64(&j->plan, COLUMNS) == 0)
        return postbag__salvage_copy(j->s, j->name, whole_out);
    err = copy_in_order(j);
    if (err == POSTBAG_OK)
        err = drop_stage(j->s->to);
    if (err == POSTBAG_OK && j->copied.holes > 0 && j->s->how->lost != NULL)
        err = j->s->how->lost(j->s->how->ctx, j->name, 0, 0);
    return err == POSTBAG_OK
               ? postbag__salvage_count(j->s, &j->copied, whole_out)
               : err;
}

/*
 * Copies the index of a UNIQUE or PRIMARY KEY constraint.  That index's
 * sqlite_schema row may be lost or damaged.  So this first writes the row anew,
 * in our copy of the old schema.
 */
static int copy_constraint(struct job *j, const char *index)
{
    struct db *lines = &j->s->lines;
    int err = SQL_RUN(lines,
        "REPLACE INTO lines(rowid, type, name, tbl_name, rootpage)"
        " SELECT min(rowid), 'index', ?1, ?2, rootpage FROM lines"
        " WHERE name = ?1",
        SQL_TEXT(index), SQL_TEXT(j->name));

    return err == POSTBAG_OK ? postbag__salvage_opaque_index(j->s, index)
                             : postbag__pass(&j->s->to->fault, &lines->fault);
}

static int copy_constraints(struct job *j)
{
    struct salvage *s = j->s;
    struct stmt x;
    int err = POSTBAG_OK;
    int got = SQL_SELECT(s->from, &x,
        "SELECT name FROM pragma_index_list(?1) WHERE origin = 'u' OR origin ="
        " 'pk' AND NOT EXISTS (SELECT 1 FROM pragma_index_xinfo(?1))"
        " ORDER BY name",
        SQL_TEXT(j->name));

    while (got == 1 &&
           (err = copy_constraint(j, postbag__col_string(&x, 0))) == POSTBAG_OK)
        got = postbag__row(&x);
    postbag__finish(&x);
    if (err == POSTBAG_ENOTFOUND)
        return postbag__fail(&s->to->fault, POSTBAG_ECORRUPT,
            "cannot copy the constraints of table %s", j->name);
    return got < 0 ? postbag__pass(&s->to->fault, &s->from->fault) : err;
}

static int plan_table(struct job *j)
{
    struct db *from = j->s->from;
    int found = plan_of_ordered_table(from, &j->plan, j->name);

    if (found == 0) {
        postbag__finish(&j->plan);
        found = plan_of_table(from, &j->plan, j->name);
    }
    return require(j, from, found);
}

int postbag__salvage_opaque_table(
    struct salvage *s, const char *name, int *whole_out)
{
    struct job j = {.s = s, .name = name, .copied = {.name = name}};
    int err = find_line(&j);

    if (err == POSTBAG_OK)
        err = plan_table(&j);
    if (err == POSTBAG_OK)
        err = copy_rows(&j, whole_out);
    if (err == POSTBAG_OK)
        err = adopt(&j, name);
    postbag__finish(&j.plan);
    postbag__finish(&j.line);
    return err == POSTBAG_OK ? copy_constraints(&j) : err;
}
