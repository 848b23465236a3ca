/* SPDX-License-Identifier: MIT */
/*
 * Copies the readable rows of a damaged table.  One scan goes up from the first
 * row and another down from the last, each until a page cannot be read.  The
 * rowids between the two are then bisected, wide ranges first, to find every
 * row that a seek can reach.
 *
 * The SQL statements are generated from the new table, whose definition is
 * undamaged.
 */
#include "recovery/salvage_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/lesser.h"
#include "base/mem.h"

/* ---- the statements ---- */

/*
 * How a table's rows are addressed: by rowid, by primary key, or not at all.  The
 * last case arises if a table has columns of its own named rowid, _rowid_ and oid.
 * SQL then has no name left for the real rowid.
 */
enum salvage_by { SALVAGE_BY_ROWID, SALVAGE_BY_KEY, SALVAGE_BY_NOTHING };

/*
 * A "plan" is one result row that holds the generated SQL statements for
 * copying a table.  This enum names its columns.  A statement that does not
 * apply to the table is NULL.
 */
enum {
    /* The number of columns to copy.  With SALVAGE_BY_ROWID, this includes the
     * rowid, which comes first. */
    COLUMNS,
    /* These statements run on the damaged table. */
    SCAN_UP,   /* ascending scan, from rowid ?1 if SALVAGE_BY_ROWID */
    SCAN_DOWN, /* descending scan, from rowid ?1 if SALVAGE_BY_ROWID */
    SEEK,      /* reads the row with rowid ?1 */
    /* These statements run on the new table. */
    INSERT,
    DELETE,  /* deletes the row with rowid ?1 */
    EXISTS,  /* tests for a row with rowid ?1 */
    IS_LAST, /* tests whether a row sorts last by primary key */
    PLAN_COLUMNS
};

struct salvage_sql {
    /* input: both databases, and the table's name in each */
    struct db *from, *to;
    const char *name, *into;
    /* The remaining fields are set by make_plan. */
    int is_unread; /* the damaged table is unreadable; from->fault says why */
    enum salvage_by by;
    int columns;
    /* The query that generated the statements.  It stays open until the copy
     * ends, because `text` points into its row. */
    struct stmt plan;
    /* The generated SQL statements. */
    const char *text[PLAN_COLUMNS];
};

/*
 * Common table expressions that describe the table's columns, for the queries that
 * generate a plan.  ?1 is the name of the damaged table, and ?2 the name of the new
 * one.
 *
 *   x   the table's columns, each with its parameter number
 *   k   the columns of its primary key
 *   c   one row with pieces of SQL:
 *       names     the list of columns
 *       marks     the list of parameters, one per column
 *       id        a name for the rowid: _rowid_, rowid or oid.  If columns have
 *                 taken all three names, `id` is the INTEGER PRIMARY KEY column.
 *                 The query finds that column as the primary key that has no index.
 *       up, down  the ORDER BY terms for ascending and descending key order
 *       same      a condition that compares the key with the parameters
 */
#define WITH_COLUMNS \
    "WITH x AS (SELECT *, sum(hidden = 0) OVER (ORDER BY cid) AS place" \
    "  FROM pragma_table_xinfo(?2))," \
    " k AS (SELECT printf('\"%w\" COLLATE \"%w\"', i.name, i.coll) AS name," \
    "  i.desc AS is_down, printf('\"%w\" IS ?%d', i.name, x.place) AS same" \
    "  FROM pragma_index_list(?2) l, pragma_index_xinfo(l.name) i" \
    "  JOIN x ON x.cid = i.cid WHERE l.origin = 'pk' AND i.key" \
    "  ORDER BY i.seqno)," \
    " c AS (SELECT group_concat(printf('\"%w\"', name)) AS names," \
    "  group_concat('?') AS marks, count(*) AS n," \
    "  ifnull((SELECT column1 FROM (VALUES ('_rowid_'), ('rowid'), ('oid'))" \
    "    WHERE column1 COLLATE NOCASE NOT IN (SELECT name FROM x))," \
    "   (SELECT printf('\"%w\"', name) FROM x WHERE pk = 1" \
    "    AND NOT EXISTS (SELECT 1 FROM k))) AS id," \
    "  (SELECT group_concat(name || iif(is_down, ' DESC', '')) FROM k)" \
    "   AS up," \
    "  (SELECT group_concat(name || iif(is_down, '', ' DESC')) FROM k)" \
    "   AS down, (SELECT group_concat(same, ' AND ') FROM k) AS same" \
    "  FROM x WHERE hidden = 0) "

/*
 * Each of the next three functions generates the copy statements for one way of
 * addressing rows.  It returns 1, or 0 if the table's rows cannot be addressed
 * in that way, or an error.
 */

static int plan_by_rowid(struct salvage_sql *q)
{
    q->by = SALVAGE_BY_ROWID;
    return SQL_SELECT(q->to, &q->plan,
        WITH_COLUMNS
        "SELECT n + 1,"
        " printf('SELECT %s, %s FROM main.\"%w\" WHERE %s >= ?1 ORDER BY %s',"
        "  id, names, ?1, id, id),"
        " printf('SELECT %s, %s FROM main.\"%w\" WHERE %s <= ?1"
        " ORDER BY %s DESC', id, names, ?1, id, id),"
        " printf('SELECT %s, %s FROM main.\"%w\" WHERE %s = ?1',"
        "  id, names, ?1, id),"
        " printf('INSERT OR IGNORE INTO main.\"%w\"(%s, %s) VALUES (?, %s)',"
        "  ?2, id, names, marks),"
        " printf('DELETE FROM main.\"%w\" WHERE %s = ?1', ?2, id),"
        " printf('SELECT 1 FROM main.\"%w\" WHERE %s = ?1', ?2, id),"
        " NULL FROM c WHERE id NOT NULL",
        SQL_TEXT(q->name), SQL_TEXT(q->into));
}

static int plan_by_key(struct salvage_sql *q)
{
    q->by = SALVAGE_BY_KEY;
    return SQL_SELECT(q->to, &q->plan,
        WITH_COLUMNS
        "SELECT n,"
        " printf('SELECT %s FROM main.\"%w\" ORDER BY %s', names, ?1, up),"
        " printf('SELECT %s FROM main.\"%w\" ORDER BY %s', names, ?1, down),"
        " NULL,"
        " printf('INSERT OR IGNORE INTO main.\"%w\"(%s) VALUES (%s)',"
        "  ?2, names, marks),"
        " NULL, NULL,"
        " printf('SELECT 1 FROM (SELECT * FROM main.\"%w\" ORDER BY %s LIMIT 1)"
        "  WHERE iif(?%d IS NULL, 1, 1) AND %s', ?2, down, n, same) FROM c",
        SQL_TEXT(q->name), SQL_TEXT(q->into));
}

/*
 * The scan says NOT INDEXED, so that SQLite reads the table itself.  Reading
 * through an index would change the order of the rows.
 */
static int plan_by_nothing(struct salvage_sql *q)
{
    q->by = SALVAGE_BY_NOTHING;
    return SQL_SELECT(q->to, &q->plan,
        WITH_COLUMNS
        "SELECT n,"
        " printf('SELECT %s FROM main.\"%w\" NOT INDEXED', names, ?1),"
        " printf('SELECT %s FROM main.\"%w\" LIMIT 0', names, ?1),"
        " NULL,"
        " printf('INSERT OR IGNORE INTO main.\"%w\"(%s) VALUES (%s)',"
        "  ?2, names, marks),"
        " NULL, NULL, NULL FROM c",
        SQL_TEXT(q->name), SQL_TEXT(q->into));
}

/* Checks that the plan's statements from `first` to `last` compile.  Any later
 * error is then caused by a row, not by the statement. */
static int compile(struct salvage_sql *q, struct db *db, int first, int last)
{
    int err = POSTBAG_OK;

    for (int i = first; i <= last && err == POSTBAG_OK; i++) {
        if (postbag__col_is_null(&q->plan, i))
            continue;
        q->text[i] = postbag__col_text(&q->plan, i);
        err = q->text[i] == NULL
                  ? postbag__fail(&db->fault, POSTBAG_ENOMEM, "out of memory")
                  : postbag__check_compiles(db, q->text[i]);
    }
    return err;
}

/* Generates and checks the statements that copy the table.  If the damaged
 * table cannot be read at all, it sets q->is_unread and still returns OK.  The
 * caller must always finish q->plan. */
static int make_plan(struct salvage_sql *q)
{
    int64_t has_rowids = 0;
    int err = SQL_FIND(q->to,
        "SELECT NOT wr FROM pragma_table_list(?1) WHERE schema = 'main'",
        SQL_TEXT(q->into), SQL_TO(&has_rowids));

    if (err >= 0)
        err = has_rowids ? plan_by_rowid(q) : plan_by_key(q);
    if (err == 0) {
        postbag__finish(&q->plan);
        err = plan_by_nothing(q);
    }
    if (err < 0)
        return err;
    q->columns = (int)postbag__col_i64(&q->plan, COLUMNS);
    /* The statements that read the damaged table use the new table's column list.
     * If they do not compile, the damaged table counts as unreadable. */
    err = compile(q, q->from, SCAN_UP, SEEK);
    if (err == POSTBAG_ENOMEM)
        return err;
    q->is_unread = err != POSTBAG_OK;
    return compile(q, q->to, INSERT, IS_LAST);
}

/* ---- the state of a copy ---- */

/*
 * Limits on the search for readable rows.
 * - GUESS applies if the table's first or last row is unreadable.  The search then
 *   extends this many rowids beyond the nearest row that was read.
 * - SEEKS is the most rowid ranges that the search tries.  Any remaining ranges
 *   count as lost.
 */
enum { GUESS = 1 << 16, SEEKS = 1 << 18 };

struct range {
    int64_t lo, hi;
};

struct walk {
    struct salvage_table *t;
    struct salvage_sql sql;
    int64_t lowest, highest; /* range of the rowids that were read */
    /* The highest rowid to search, if the table's last row is unreadable. */
    int64_t guess;
    int is_out_of_order; /* a key appeared in the wrong place */
    /* Set if the last rowid that a scan read may itself be damaged.  That rowid
     * then does not show where the unreadable rows begin. */
    int is_doubtful;
    /* An array of rowid ranges.  The entries before index `lost` have proved
     * unreadable.  The entries from index `at` up to `count` are still to be
     * searched. */
    struct range *list;
    size_t at, count, size;
    size_t lost;
};

/* ---- one row ---- */

/*
 * Returns 1 if the copy should go on after the read error `err`, because other rows
 * may still be readable.  EIO is such an error, since it can come from a single bad
 * storage block.
 */
static int is_damage(int err)
{
    return err == POSTBAG_ECORRUPT || err == POSTBAG_EIO ||
           err == POSTBAG_ETOOBIG || err == POSTBAG_EINVAL ||
           err == POSTBAG_ESCHEMA;
}

static int note_read_error(struct salvage_table *t, int err)
{
    if (!is_damage(err))
        return postbag__pass(&t->to->fault, &t->from->fault);
    if (t->fault.code == POSTBAG_OK)
        t->fault = t->from->fault;
    return POSTBAG_ECORRUPT;
}

/* Returns 1 if the row was inserted, 0 if it was rejected (wrong types,
 * duplicate key), or an error. */
static int write_row(struct walk *w, struct stmt *from)
{
    struct salvage_table *t = w->t;
    int err = SQL_RUN(
        t->to, w->sql.text[INSERT], SQL_COLUMNS(from, 0, w->sql.columns));

    if (err == POSTBAG_OK && postbag__changes(t->to) == 1) {
        t->rows++;
        return 1;
    }
    if (err == POSTBAG_OK || err == POSTBAG_EINVAL || err == POSTBAG_EFULL ||
        err == POSTBAG_ETOOBIG) {
        t->damaged++;
        return 0;
    }
    return err;
}

static int take_back(struct walk *w, int64_t key)
{
    int err = SQL_RUN(w->t->to, w->sql.text[DELETE], SQL_INT(key));

    if (err == POSTBAG_OK && postbag__changes(w->t->to) == 1) {
        w->t->rows--;
        w->t->damaged++;
    }
    return err;
}

/* ---- a walk along the rowids ---- */

struct stretch {
    int64_t last; /* rowid of the last row that was read */
    int taken;
    int beyond; /* how many rows in succession lay outside the range */
};

/* Calls the `lost` callback for a row that could be read, but that the new table
 * rejected.  In the statistics, such a row belongs to t->damaged, not to t->holes.
 * If both the upward and the downward scan read the row, it may be reported twice.
 *
 * A row with rowid 0 is not reported, because the callback would take 0 to mean an
 * unknown range. */
static int lose_row(struct walk *w, int64_t key)
{
    struct salvage_table *t = w->t;

    return t->lost == NULL || key == 0 ? POSTBAG_OK
                                       : t->lost(t->ctx, t->name, key, key);
}

/* Handles two rows that have the same rowid, `key`.  It looks up that rowid in the
 * damaged table, and keeps the row that it finds.  Such duplicates come from a
 * damaged rowid or a misplaced page. */
static int resolve_duplicate(struct walk *w, int64_t key)
{
    int64_t damaged = w->t->damaged;
    struct stmt row;
    int err = SQL_SELECT(w->t->from, &row, w->sql.text[SEEK], SQL_INT(key));

    if (err != 1) {
        postbag__finish(&row);
        return err < 0 && !is_damage(err) ? note_read_error(w->t, err)
                                          : POSTBAG_OK;
    }
    err = take_back(w, key);
    w->t->damaged = damaged;
    if (err == POSTBAG_OK)
        err = write_row(w, &row);
    postbag__finish(&row);
    if (err == 0)
        return lose_row(w, key);
    return err < 0 ? err : POSTBAG_OK;
}

static int take_row(struct walk *w, struct stmt *s, int down, struct stretch *x)
{
    int64_t key = postbag__col_i64(s, 0);
    int64_t damaged = w->t->damaged;
    int err;

    if (x->taken > 0 && (down ? key >= x->last : key <= x->last))
        w->is_out_of_order = 1;
    x->last = key;
    x->taken = 1;
    w->lowest = lesser(w->lowest, key);
    w->highest = greater(w->highest, key);
    err = write_row(w, s);
    if (err != 0)
        return err < 0 ? err : POSTBAG_OK;
    err = SQL_FIND(w->t->to, w->sql.text[EXISTS], SQL_INT(key));
    if (err != 1)
        return err < 0 ? err : lose_row(w, key);
    w->t->damaged = damaged;
    return resolve_duplicate(w, key);
}

/*
 * Copies the rows with rowids from `at` to `end`, descending if `down` is set.
 * Returns ECORRUPT if it meets damage; x->last is then the last rowid that was
 * read, if any was.
 */
static int walk(
    struct walk *w, int down, int64_t at, int64_t end, struct stretch *x)
{
    struct stmt s;
    int err = POSTBAG_OK;
    int got = SQL_SELECT(
        w->t->from, &s, w->sql.text[down ? SCAN_DOWN : SCAN_UP], SQL_INT(at));

    memset(x, 0, sizeof(*x));
    for (; got == 1; got = postbag__row(&s)) {
        int64_t key = postbag__col_i64(&s, 0);

        /* Stop only at the second row in succession beyond `end`, because a single
         * one may just have a damaged rowid. */
        x->beyond = (down ? key < end : key > end) ? x->beyond + 1 : 0;
        if (x->beyond == 0)
            err = take_row(w, &s, down, x);
        if (err != POSTBAG_OK || x->beyond > 1)
            break;
    }
    if (got < 0)
        err = note_read_error(w->t, got);
    postbag__finish(&s);
    return err;
}

/* Checks whether x->last, the last rowid that a scan read, can be trusted.  The
 * scan stopped at damage, so a seek to the next rowid should also fail.  If the
 * seek succeeds, x->last may itself be damaged.  The function then sets
 * w->is_doubtful to widen the search. */
static void confirm_stop(struct walk *w, int down, const struct stretch *x)
{
    if (x->taken == 0 || x->last == (down ? INT64_MIN : INT64_MAX))
        return;
    if (SQL_FIND(w->t->from, w->sql.text[down ? SCAN_DOWN : SCAN_UP],
            SQL_INT(down ? x->last - 1 : x->last + 1)) >= 0)
        w->is_doubtful = 1;
}

/* ---- the gap between the scans ---- */

static int push(struct walk *w, int64_t lo, int64_t hi)
{
    if (lo > hi)
        return POSTBAG_OK;
    if (w->count == w->size) {
        size_t size = w->size == 0 ? 1024 : 2 * w->size;
        struct range *more = postbag__resize(w->list, size * sizeof(*more));

        if (more == NULL)
            return postbag__fail(&w->t->to->fault, POSTBAG_ENOMEM,
                "no memory for the list of unreadable ranges");
        w->list = more;
        w->size = size;
    }
    w->list[w->count++] = (struct range){lo, hi};
    return POSTBAG_OK;
}

static int try_range(struct walk *w)
{
    struct range r = w->list[w->at++];
    struct stretch x;
    int64_t mid;
    int err = walk(w, 0, r.lo, r.hi, &x);

    if (err != POSTBAG_ECORRUPT)
        return err;
    if (x.taken && x.last >= r.hi)
        return POSTBAG_OK;
    if (x.taken && x.last >= r.lo)
        r.lo = x.last + 1;
    if (r.lo == r.hi) {
        /* This overwrites an entry that was searched, so the list need not grow. */
        w->list[w->lost++] = r;
        return POSTBAG_OK;
    }
    mid = r.lo + (int64_t)(((uint64_t)r.hi - (uint64_t)r.lo) / 2);
    err = push(w, r.lo, mid);
    return err == POSTBAG_OK ? push(w, mid + 1, r.hi) : err;
}

static int by_lo(const void *a, const void *b)
{
    const struct range *x = a;
    const struct range *y = b;

    return x->lo < y->lo ? -1 : x->lo > y->lo;
}

static int report_hole(struct salvage_table *t, int64_t lo, int64_t hi)
{
    t->holes++;
    return t->lost == NULL ? POSTBAG_OK : t->lost(t->ctx, t->name, lo, hi);
}

static int report_lost(struct walk *w)
{
    int err = POSTBAG_OK;
    size_t next;

    if (w->lost > 1)
        qsort(w->list, w->lost, sizeof(*w->list), by_lo);
    for (size_t i = 0; i < w->lost && err == POSTBAG_OK; i = next) {
        for (next = i + 1;
             next < w->lost && w->list[next].lo == w->list[next - 1].hi + 1;
             next++)
            ;
        err = report_hole(w->t, w->list[i].lo,
            w->list[next - 1].hi == w->guess ? INT64_MAX
                                             : w->list[next - 1].hi);
    }
    return err;
}

static int search(struct walk *w, int64_t lo, int64_t hi)
{
    int err = push(w, lo, hi);

    while (err == POSTBAG_OK && w->at < w->count && w->at < SEEKS)
        err = try_range(w);
    for (; err == POSTBAG_OK && w->at < w->count; w->at++)
        w->list[w->lost++] = w->list[w->at];
    return err == POSTBAG_OK ? report_lost(w) : err;
}

/* Returns the lowest rowid to search in the gap between the two scans.  Normally
 * that is up->last, where the upward scan stopped.
 *
 * If the upward scan read nothing, the table's first rowid is unknown.  The result
 * then depends on the downward scan:
 * - It read nothing either: 1.
 * - It stopped at a positive rowid: down->last - GUESS, but at least 1.
 * - It stopped at any other rowid: INT64_MIN. */
static int64_t first_of(const struct stretch *up, const struct stretch *down)
{
    if (up->taken)
        return up->last;
    if (!down->taken || down->last <= GUESS)
        return !down->taken || down->last > 0 ? 1 : INT64_MIN;
    return down->last - GUESS;
}

static int64_t last_of(const struct stretch *down, int64_t lo)
{
    if (down->taken)
        return down->last;
    return lo > INT64_MAX - GUESS ? INT64_MAX : lo + GUESS;
}

static int search_between(
    struct walk *w, const struct stretch *up, const struct stretch *down)
{
    int64_t lo = first_of(up, down);
    int64_t hi = last_of(down, lo);

    w->guess = down->taken ? INT64_MIN : hi;
    confirm_stop(w, 0, up);
    confirm_stop(w, 1, down);
    if (!w->is_out_of_order && !w->is_doubtful && lo < hi)
        return search(w, lo + up->taken, hi - down->taken);
    return search(w, lesser(w->lowest, lo), greater(w->highest, hi));
}

static int copy_by_rowid(struct walk *w)
{
    struct stretch up;
    struct stretch down = {0};
    int err = walk(w, 0, INT64_MIN, INT64_MAX, &up);

    if (err != POSTBAG_ECORRUPT)
        return err;
    err = walk(w, 1, INT64_MAX, INT64_MIN, &down);
    return err == POSTBAG_ECORRUPT ? search_between(w, &up, &down) : err;
}

/* ---- a table without rowids ---- */

/* Checks that the rows arrive in key order.  The row that was just inserted should
 * sort last in the new table.  If it does not, is_out_of_order is set. */
static int check_order(struct walk *w, struct stmt *from)
{
    int err = SQL_FIND(
        w->t->to, w->sql.text[IS_LAST], SQL_COLUMNS(from, 0, w->sql.columns));

    if (err == 0)
        w->is_out_of_order = 1;
    return err < 0 ? err : POSTBAG_OK;
}

static int walk_up(struct walk *w)
{
    struct stmt s;
    int err = POSTBAG_OK;
    int got = SQL_SELECT(w->t->from, &s, w->sql.text[SCAN_UP]);

    for (; got == 1; got = postbag__row(&s)) {
        err = write_row(w, &s);
        if (err == 1 && w->sql.by == SALVAGE_BY_KEY)
            err = check_order(w, &s);
        if (err < 0)
            break;
    }
    if (got < 0)
        err = note_read_error(w->t, got);
    return postbag__sql_end(&s, err);
}

/* Copies rows in descending key order.  It stops at the first row that the new
 * table rejects, which is normally one that the upward scan has copied. */
static int walk_down(struct walk *w)
{
    int64_t damaged = w->t->damaged;
    struct stmt s;
    int err = POSTBAG_OK;
    int got = SQL_SELECT(w->t->from, &s, w->sql.text[SCAN_DOWN]);

    for (; got == 1; got = postbag__row(&s)) {
        err = write_row(w, &s);
        if (err != 1)
            break;
    }
    w->t->damaged = damaged;
    if (got < 0)
        err = note_read_error(w->t, got);
    return postbag__sql_end(&s, err);
}

static int copy_by_key(struct walk *w)
{
    int err = walk_up(w);

    if (err != POSTBAG_ECORRUPT)
        return err;
    err = walk_down(w);
    if (err != POSTBAG_OK && err != POSTBAG_ECORRUPT)
        return err;
    return report_hole(w->t, 0, 0);
}

/* ---- the whole table ---- */

/* Runs SQLite's quick_check to detect a misplaced page.  Only SALVAGE_BY_NOTHING
 * needs this check.  In the other modes, the copy notices such a page because the
 * rowids or keys arrive out of order. */
static int run_quick_check(struct walk *w)
{
    int err = SQL_FIND(w->t->from,
        "SELECT 1 FROM pragma_quick_check(?1) WHERE quick_check <> 'ok'",
        SQL_TEXT(w->t->name));

    w->is_out_of_order = err == 1;
    if (err < 0)
        err = note_read_error(w->t, err);
    return err == POSTBAG_ECORRUPT ? report_hole(w->t, 0, 0)
                                   : (err < 0 ? err : POSTBAG_OK);
}

/* If rows were read out of order, reports that an unknown range of rows was lost.
 * A wrong order suggests a misplaced page.  Such a page hides rows without making
 * any read fail. */
static int report_order(struct walk *w)
{
    struct salvage_table *t = w->t;

    if (!w->is_out_of_order)
        return POSTBAG_OK;
    if (t->fault.code == POSTBAG_OK)
        (void)postbag__fail(&t->fault, POSTBAG_ECORRUPT,
            "rows out of order: a page is misplaced, or a key is damaged");
    return report_hole(t, 0, 0);
}

static int report_unreadable(struct salvage_table *t)
{
    t->fault = t->from->fault;
    return report_hole(t, 0, 0);
}

int postbag__salvage_table(struct salvage_table *t)
{
    struct walk w = {.t = t,
        .sql = {.from = t->from,
            .to = t->to,
            .name = t->name,
            .into = t->into == NULL ? t->name : t->into},
        .lowest = INT64_MAX,
        .highest = INT64_MIN};
    int err;

    memset(&t->to->fault, 0, sizeof(t->to->fault));
    err = make_plan(&w.sql);
    if (err == POSTBAG_OK && w.sql.is_unread)
        err = report_unreadable(t);
    else if (err == POSTBAG_OK)
        err =
            w.sql.by == SALVAGE_BY_ROWID ? copy_by_rowid(&w) : copy_by_key(&w);
    if (err == POSTBAG_OK && w.sql.by == SALVAGE_BY_NOTHING && t->holes == 0)
        err = run_quick_check(&w);
    if (err == POSTBAG_OK)
        err = report_order(&w);
    postbag__finish(&w.sql.plan);
    postbag__free(w.list);
    return err;
}
