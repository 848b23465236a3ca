/* SPDX-License-Identifier: MIT */
/*
 * The new table says how: it was made by a definition that SQLite understood,
 * and nothing in it is damaged.
 */
#include "recovery/salvage_sql.h"

/* ?1: the damaged table, ?2: the new one.  x: its columns, and the how many-th
 * value each is.  names, marks: of these; id: what the rowid can be called, if
 * only by its INTEGER PRIMARY KEY (then no index has the key); up, down, same:
 * the order of the key, and a row of that key. */
#define COLUMNS \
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
    "  (SELECT group_concat(name || iif(is_down, ' DESC', '')) FROM k) AS up," \
    "  (SELECT group_concat(name || iif(is_down, '', ' DESC')) FROM k)" \
    "   AS down, (SELECT group_concat(same, ' AND ') FROM k) AS same" \
    "  FROM x WHERE hidden = 0) "

/* Of each: columns, up, down, one, write, take_back, is_there, is_last. */
static const char *const plans[] = {
    [SALVAGE_BY_ROWID] = COLUMNS
    "SELECT n + 1,"
    " printf('SELECT %s, %s FROM main.\"%w\" WHERE %s >= ?1 ORDER BY %s',"
    "  id, names, ?1, id, id),"
    " printf('SELECT %s, %s FROM main.\"%w\" WHERE %s <= ?1 ORDER BY %s DESC',"
    "  id, names, ?1, id, id),"
    " printf('SELECT %s, %s FROM main.\"%w\" WHERE %s = ?1', id, names, ?1,"
    "  id),"
    " printf('INSERT OR IGNORE INTO main.\"%w\"(%s, %s) VALUES (?, %s)', ?2,"
    "  id, names, marks),"
    " printf('DELETE FROM main.\"%w\" WHERE %s = ?1', ?2, id),"
    " printf('SELECT 1 FROM main.\"%w\" WHERE %s = ?1', ?2, id),"
    " 'SELECT 1' FROM c WHERE id NOT NULL",

    [SALVAGE_BY_KEY] = COLUMNS
    "SELECT n, printf('SELECT %s FROM main.\"%w\" ORDER BY %s', names, ?1, up),"
    " printf('SELECT %s FROM main.\"%w\" ORDER BY %s', names, ?1, down),"
    " 'SELECT 1',"
    " printf('INSERT OR IGNORE INTO main.\"%w\"(%s) VALUES (%s)', ?2, names,"
    "  marks), 'SELECT 1', 'SELECT 1',"
    " printf('SELECT 1 FROM (SELECT * FROM main.\"%w\" ORDER BY %s LIMIT 1)"
    "  WHERE iif(?%d IS NULL, 1, 1) AND %s', ?2, down, n, same) FROM c",

    /* it is a table's scan, or its rows would come in another order */
    [SALVAGE_BY_NOTHING] = COLUMNS
    "SELECT n, printf('SELECT %s FROM main.\"%w\" NOT INDEXED', names, ?1),"
    " printf('SELECT %s FROM main.\"%w\" LIMIT 0', names, ?1), 'SELECT 1',"
    " printf('INSERT OR IGNORE INTO main.\"%w\"(%s) VALUES (%s)', ?2, names,"
    "  marks), 'SELECT 1', 'SELECT 1', 'SELECT 1' FROM c",
};

/* The damaged side is asked for what the sound one has. */
static int prepare_from(struct salvage_sql *q, struct stmt *plan)
{
    struct stmt *const list[] = {&q->up, &q->down, &q->one};
    int err = POSTBAG_OK;

    for (int i = 0; i < 3 && err == POSTBAG_OK; i++)
        err =
            postbag__prepare(q->from, list[i], postbag__col_text(plan, 1 + i));
    if (err == POSTBAG_OK || err == POSTBAG_ENOMEM)
        return err;
    q->is_unread = 1;
    return POSTBAG_OK;
}

static int prepare_to(struct salvage_sql *q, struct stmt *plan)
{
    struct stmt *const list[] = {
        &q->write, &q->take_back, &q->is_there, &q->is_last};
    int err = POSTBAG_OK;

    for (int i = 0; i < 4 && err == POSTBAG_OK; i++)
        err = postbag__prepare(q->to, list[i], postbag__col_text(plan, 4 + i));
    return err;
}

/* 1: ready; 0: its rows cannot be found so. */
static int prepare_by(struct salvage_sql *q, enum salvage_by by)
{
    struct stmt plan;
    int err = postbag__prepare(q->to, &plan, plans[by]);

    if (err != POSTBAG_OK)
        return err;
    q->by = by;
    postbag__bind_text(&plan, 1, q->name);
    postbag__bind_text(&plan, 2, q->into);
    err = postbag__row(&plan);
    if (err == 1) {
        q->columns = (int)postbag__col_i64(&plan, 0);
        err = prepare_from(q, &plan);
        if (err == POSTBAG_OK)
            err = prepare_to(q, &plan);
        err = err == POSTBAG_OK ? 1 : err;
    }
    postbag__finalize(&plan);
    return err;
}

static int has_rowids(struct salvage_sql *q, int *out)
{
    struct stmt s;
    int err = postbag__prepare(q->to, &s,
        "SELECT NOT wr FROM pragma_table_list(?1) WHERE schema = 'main'");

    if (err != POSTBAG_OK)
        return err;
    postbag__bind_text(&s, 1, q->into);
    err = postbag__row(&s);
    *out = err == 1 && postbag__col_i64(&s, 0) != 0;
    postbag__finalize(&s);
    return err < 0 ? err : POSTBAG_OK;
}

int postbag__salvage_sql_open(struct salvage_sql *q)
{
    int is_by_rowid = 0;
    int err = has_rowids(q, &is_by_rowid);

    if (err != POSTBAG_OK)
        return err;
    err = prepare_by(q, is_by_rowid ? SALVAGE_BY_ROWID : SALVAGE_BY_KEY);
    if (err == 0)
        err = prepare_by(q, SALVAGE_BY_NOTHING);
    return err < 0 ? err : POSTBAG_OK;
}

void postbag__salvage_sql_close(struct salvage_sql *q)
{
    struct stmt *const list[] = {&q->up, &q->down, &q->one, &q->write,
        &q->take_back, &q->is_there, &q->is_last};

    for (size_t i = 0; i < sizeof(list) / sizeof(list[0]); i++)
        postbag__finalize(list[i]);
}
