/* SPDX-License-Identifier: MIT */
#include "db/statement.h"

#include <sqlite3.h>
#include <string.h>

#include "db/fault.h"

/* ---- the cache ---- */

static sqlite3_stmt *cache_remove(struct db_cache *c, unsigned at)
{
    sqlite3_stmt *handle = c->idle[at].handle;

    if (at < --c->count)
        memmove(&c->idle[at], &c->idle[at + 1],
            (c->count - at) * sizeof(c->idle[0]));
    return handle;
}

/* Takes a compiled statement from the cache, or compiles a new one.  For speed, the
 * search compares the address of `sql` first.  It then compares the text too,
 * because a buffer at that address may now hold other SQL. */
int postbag__stmt_open(struct db *db, struct stmt *out, const char *sql)
{
    struct db_cache *c = &db->cache;

    *out = (struct stmt){.db = db, .address = (uintptr_t)sql};
    for (unsigned i = c->count; i-- > 0;) {
        if (c->idle[i].address == out->address &&
            strcmp(sqlite3_sql(c->idle[i].handle), sql) == 0) {
            out->handle = cache_remove(c, i);
            return POSTBAG_OK;
        }
    }
    return postbag__db_fault(
        db, sqlite3_prepare_v3(db->handle, sql, -1, SQLITE_PREPARE_PERSISTENT,
                &out->handle, NULL));
}

void postbag__finish(struct stmt *s)
{
    struct db_cache *c;

    if (s->handle == NULL)
        return;
    /* Ignore the result of sqlite3_reset.  It only repeats the error of the last
     * sqlite3_step, and that error is already recorded. */
    (void)sqlite3_reset(s->handle);
    if (s->has_bindings)
        (void)sqlite3_clear_bindings(s->handle);
    c = &s->db->cache;
    if (c->count == DB_CACHED_STATEMENTS)
        (void)sqlite3_finalize(cache_remove(c, 0));
    c->idle[c->count++] = (struct db_idle){s->handle, s->address};
    s->handle = NULL;
}

int postbag__precompile(struct db *db, const char *sql)
{
    struct stmt s;
    int err = postbag__stmt_open(db, &s, sql);

    postbag__finish(&s);
    return err;
}

void postbag__stmt_cache_clear(struct db *db)
{
    while (db->cache.count > 0)
        (void)sqlite3_finalize(db->cache.idle[--db->cache.count].handle);
}

/* ---- rows ---- */

/* Steps the statement.  On the application's own connection, it preserves the
 * application's last_insert_rowid. */
static int step(struct stmt *s)
{
    struct db *db = s->db;
    int64_t before;
    int rc;

    if (db->owned)
        return sqlite3_step(s->handle);
    before = sqlite3_last_insert_rowid(db->handle);
    sqlite3_set_last_insert_rowid(db->handle, db->last_rowid);
    int was_deferred = postbag__db_defer_cancel(db, 1);
    rc = sqlite3_step(s->handle);
    (void)postbag__db_defer_cancel(db, was_deferred);
    db->last_rowid = sqlite3_last_insert_rowid(db->handle);
    sqlite3_set_last_insert_rowid(db->handle, before);
    return rc;
}

int postbag__row(struct stmt *s)
{
    int rc = step(s);

    if (rc == SQLITE_ROW)
        return 1;
    return rc == SQLITE_DONE ? POSTBAG_OK : postbag__db_fault(s->db, rc);
}

int64_t postbag__col_i64(struct stmt *s, int col)
{
    return sqlite3_column_int64(s->handle, col);
}

int postbag__col_is_null(struct stmt *s, int col)
{
    return sqlite3_column_type(s->handle, col) == SQLITE_NULL;
}

int postbag__col_is_text(struct stmt *s, int col)
{
    return sqlite3_column_type(s->handle, col) == SQLITE_TEXT;
}

int postbag__col_is(struct stmt *s, int col, const char *types)
{
    static const char letters[] = {[SQLITE_INTEGER] = 'i',
        [SQLITE_FLOAT] = 'r',
        [SQLITE_TEXT] = 't',
        [SQLITE_BLOB] = 'b',
        [SQLITE_NULL] = 'n'};
    char letter = letters[sqlite3_column_type(s->handle, col)];

    while (*types != '\0' && *types != letter)
        types++;
    return *types != '\0';
}

const char *postbag__col_text(struct stmt *s, int col)
{
    return (const char *)sqlite3_column_text(s->handle, col);
}

const char *postbag__col_string(struct stmt *s, int col)
{
    const char *text = postbag__col_text(s, col);

    return text == NULL ? "" : text;
}

const void *postbag__col_bytes(struct stmt *s, int col, size_t *len_out)
{
    const void *bytes = sqlite3_column_blob(s->handle, col);

    *len_out = (size_t)sqlite3_column_bytes(s->handle, col);
    return bytes;
}

int postbag__col_copy(struct stmt *s, int col, void *out, size_t size)
{
    size_t len;
    const void *bytes = postbag__col_bytes(s, col, &len);

    if (bytes == NULL || len != size)
        return 0;
    memcpy(out, bytes, len);
    return 1;
}

/* ---- the connection ---- */

int postbag__reset_all(struct db *db)
{
    sqlite3_stmt *s = sqlite3_next_stmt(db->handle, NULL);
    int count = 0;

    for (; s != NULL; s = sqlite3_next_stmt(db->handle, s)) {
        if (!sqlite3_stmt_busy(s))
            continue;
        (void)sqlite3_reset(s);
        count++;
    }
    return count;
}

int postbag__exec(struct db *db, const char *sql)
{
    return postbag__db_fault(
        db, sqlite3_exec(db->handle, sql, NULL, NULL, NULL));
}

int postbag__exec_all(struct db *db, const char *const *sql, size_t count)
{
    int err = POSTBAG_OK;

    for (size_t i = 0; i < count && err == POSTBAG_OK; i++)
        err = postbag__exec(db, sql[i]);
    return err;
}

int postbag__check_compiles(struct db *db, const char *sql)
{
    sqlite3_stmt *never_run = NULL;
    int err = postbag__db_fault(
        db, sqlite3_prepare_v2(db->handle, sql, -1, &never_run, NULL));

    (void)sqlite3_finalize(never_run);
    return err;
}

int postbag__has_column(struct db *db, const char *table, const char *column)
{
    return sqlite3_table_column_metadata(db->handle, "main", table, column,
               NULL, NULL, NULL, NULL, NULL) == SQLITE_OK;
}

int64_t postbag__changes(struct db *db)
{
    return sqlite3_changes(db->handle);
}

int64_t postbag__last_rowid(struct db *db)
{
    return db->owned ? sqlite3_last_insert_rowid(db->handle) : db->last_rowid;
}
