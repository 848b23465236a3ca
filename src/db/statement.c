/* SPDX-License-Identifier: MIT */
#include "db/statement.h"

#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "db/failed_commit.h"
#include "db/fault.h"
#include "db/guard.h"

/* ---- statements ---- */

int postbag__prepare(struct db *db, struct stmt *out, const char *sql)
{
    out->db = db;
    out->handle = NULL;
    out->shelved = NULL;
    out->err = postbag__db_fault(
        db, sqlite3_prepare_v3(db->handle, sql, -1, SQLITE_PREPARE_PERSISTENT,
                &out->handle, NULL));
    return out->err;
}

void postbag__finalize(struct stmt *s)
{
    (void)sqlite3_finalize(s->handle);
    s->handle = NULL;
    s->shelved = NULL;
}

static int prepare_shelved(struct stmt *s)
{
    const char *shelved = s->shelved;
    const char *sql = shelved;
    char expanded[2048];

    if (s->expand != NULL) {
        (void)snprintf(expanded, sizeof(expanded), "%s", shelved);
        s->expand(expanded, sizeof(expanded));
        sql = expanded;
    }
    if (postbag__prepare(s->db, s, sql) != POSTBAG_OK)
        s->shelved = shelved;
    return s->err;
}

/* Prepares the statement on its first use.  Returns 0 after an error. */
static int is_ready(struct stmt *s)
{
    if (s->err == POSTBAG_OK && s->shelved != NULL)
        (void)prepare_shelved(s);
    return s->err == POSTBAG_OK;
}

static struct stmt *stmt_at(void *base, size_t at)
{
    return (struct stmt *)(void *)((char *)base + at);
}

int postbag__prepare_all(
    struct db *db, void *base, const struct stmt_plan *plan, size_t count)
{
    return postbag__prepare_all_with(db, base, plan, count, NULL);
}

int postbag__prepare_all_with(struct db *db, void *base,
    const struct stmt_plan *plan, size_t count, sql_expand_fn *expand)
{
    int err = POSTBAG_OK;

    for (size_t i = 0; i < count && err == POSTBAG_OK; i++) {
        struct stmt *s = stmt_at(base, plan[i].at);

        *s = (struct stmt){.db = db, .shelved = plan[i].sql, .expand = expand};
        err = prepare_shelved(s);
        postbag__finalize(s);
        s->shelved = plan[i].sql;
    }
    return err;
}

void postbag__finalize_all(
    void *base, const struct stmt_plan *plan, size_t count)
{
    for (size_t i = 0; i < count; i++)
        postbag__finalize(stmt_at(base, plan[i].at));
}

static void record_error(struct stmt *s, int rc)
{
    if (rc != SQLITE_OK)
        s->err = postbag__db_fault(s->db, rc);
}

void postbag__bind_i64(struct stmt *s, int index, int64_t value)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_int64(s->handle, index, value));
}

void postbag__bind_null(struct stmt *s, int index)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_null(s->handle, index));
}

void postbag__bind_text(struct stmt *s, int index, const char *text)
{
    if (is_ready(s))
        record_error(
            s, sqlite3_bind_text(s->handle, index, text, -1, SQLITE_STATIC));
}

/* SQLite takes a NULL pointer for NULL, also when the length is 0. */
static const void *not_null(const void *bytes)
{
    return bytes == NULL ? "" : bytes;
}

void postbag__bind_text_n(
    struct stmt *s, int index, const void *text, size_t len)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_text64(s->handle, index, not_null(text),
                            len, SQLITE_STATIC, SQLITE_UTF8));
}

void postbag__bind_blob(struct stmt *s, int index, const void *blob, size_t len)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_blob64(s->handle, index, not_null(blob),
                            len, SQLITE_STATIC));
}

void postbag__bind_column(struct stmt *s, int index, struct stmt *from, int col)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_value(s->handle, index,
                            sqlite3_column_value(from->handle, col)));
}

/* The last_insert_rowid of a borrowed connection is the application's. */
static int step(struct stmt *s)
{
    struct db *db = s->db;
    int64_t before;
    int rc;

    if (db->owned)
        return sqlite3_step(s->handle);
    before = sqlite3_last_insert_rowid(db->handle);
    sqlite3_set_last_insert_rowid(db->handle, db->last_rowid);
    rc = sqlite3_step(s->handle);
    db->last_rowid = sqlite3_last_insert_rowid(db->handle);
    sqlite3_set_last_insert_rowid(db->handle, before);
    return rc;
}

int postbag__row(struct stmt *s)
{
    int err = is_ready(s) ? POSTBAG_OK : s->err;
    int rc;

    if (err == POSTBAG_OK) {
        rc = step(s);
        if (rc == SQLITE_ROW)
            return 1;
        err = rc == SQLITE_DONE ? POSTBAG_OK : postbag__db_fault(s->db, rc);
    }
    postbag__reset(s);
    return err;
}

int postbag__only_row(struct stmt *s)
{
    int err = postbag__row(s);

    if (err == 1)
        return POSTBAG_OK;
    return err == POSTBAG_OK
               ? postbag__fail(&s->db->fault, POSTBAG_ENOTFOUND, "no such row")
               : err;
}

int postbag__run(struct stmt *s)
{
    int err;

    do
        err = postbag__row(s);
    while (err == 1);
    if (s->handle != NULL)
        (void)sqlite3_clear_bindings(s->handle);
    return err;
}

/* The error of a failed step comes again from reset; it is recorded. */
void postbag__reset(struct stmt *s)
{
    (void)sqlite3_reset(s->handle);
    s->err = POSTBAG_OK;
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

    return strchr(types, letters[sqlite3_column_type(s->handle, col)]) != NULL;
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

int postbag__query_i64(struct db *db, const char *sql, int64_t *out)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, sql);

    if (err == POSTBAG_OK)
        err = postbag__only_row(&s);
    if (err == POSTBAG_OK)
        *out = postbag__col_i64(&s, 0);
    postbag__finalize(&s);
    return err;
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

/* ---- transactions ---- */

int postbag__begin(struct db *db, enum db_sync sync)
{
    int err;

    if (db->owned && sync != db->sync) {
        err = postbag__exec(db, sync == DB_FULL ? "PRAGMA synchronous=FULL"
                                                : "PRAGMA synchronous=NORMAL");
        if (err != POSTBAG_OK)
            return err;
        db->sync = sync;
    }
    err = postbag__exec(db, "BEGIN IMMEDIATE");
    if (err == POSTBAG_OK)
        postbag__guard_note_write_lock(db);
    return err;
}

/* A commit reaches the WAL before the WAL index.  If the index then lacks
 * memory or space, the commit may be on disk and reappear at recovery.  So may
 * one that found the WAL full, unless it is erased. */
static int commit_error(struct db *db, int err)
{
    struct postbag_fault first;

    if ((err != POSTBAG_ENOMEM && err != POSTBAG_ENOSPC) ||
        postbag__in_transaction(db))
        return err;
    if (err == POSTBAG_ENOSPC && db->fault.cause == SQLITE_FULL &&
        postbag__erase_failed_commit(db))
        return err;
    first = db->fault;
    err = postbag__fail(&db->fault, POSTBAG_EIO,
        "%s while committing: the outcome is unknown", postbag_error_text(err));
    db->fault.cause = first.cause;
    if (first.code == POSTBAG_ENOSPC)
        postbag__db_name_file(db, NULL, errno);
    return err;
}

int postbag__commit(struct db *db)
{
    int err = postbag__guard_check(db);

    if (err == POSTBAG_OK)
        err = commit_error(db, postbag__exec(db, "COMMIT"));
    db->commits++;
    if (err != POSTBAG_OK)
        postbag__rollback(db);
    return err;
}

int postbag__rollback_prepare(struct db *db)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, "ROLLBACK");

    (void)sqlite3_finalize(db->rollback);
    db->rollback = s.handle;
    return err;
}

void postbag__rollback(struct db *db)
{
    int is_overtaken;

    if (!postbag__in_transaction(db) || postbag__is_forked(db))
        return;
    is_overtaken = postbag__guard_is_overtaken(db);
    if (db->rollback != NULL) {
        (void)sqlite3_step(db->rollback);
        (void)sqlite3_reset(db->rollback);
    }
    /* not postbag__exec, which could overwrite db->fault */
    if (postbag__in_transaction(db))
        (void)sqlite3_exec(db->handle, "ROLLBACK", NULL, NULL, NULL);
    /* the rollback has adopted that commit, but kept the pages from before */
    if (is_overtaken)
        (void)sqlite3_db_release_memory(db->handle);
}

int postbag__db_end(struct db *db, int err)
{
    if (err == POSTBAG_OK)
        return postbag__commit(db);
    postbag__rollback(db);
    return err;
}

int postbag__in_transaction(const struct db *db)
{
    return db->handle != NULL && sqlite3_get_autocommit(db->handle) == 0;
}

/* Would this PRAGMA change the shared connection beyond the transaction? */
static int is_lasting_pragma(const char *name, const char *value)
{
    static const char harmless[][24] = {"table_info", "table_xinfo",
        "index_info", "index_list", "index_xinfo", "foreign_key_list",
        "foreign_key_check", "integrity_check", "quick_check",
        "defer_foreign_keys"};

    if (value == NULL)
        return 0;
    for (size_t i = 0; i < sizeof(harmless) / sizeof(harmless[0]); i++)
        if (sqlite3_stricmp(name, harmless[i]) == 0)
            return 0;
    return 1;
}

static int authorize(void *arg, int action, const char *a, const char *b,
    const char *c, const char *d)
{
    const int *denied = arg;

    (void)c;
    (void)d;
    if (*denied == 0)
        return SQLITE_OK;
    return action == SQLITE_TRANSACTION || action == SQLITE_SAVEPOINT ||
                   action == SQLITE_ATTACH || action == SQLITE_DETACH ||
                   (action == SQLITE_PRAGMA && is_lasting_pragma(a, b))
               ? SQLITE_DENY
               : SQLITE_OK;
}

/* Nonzero turns a commit into a rollback.  After an error has ended the
 * handler's transaction, each further statement would otherwise commit on its
 * own. */
static int veto_commit(void *arg)
{
    return *(const int *)arg;
}

void postbag__deny_transactions(struct db *db, const int *denied)
{
    union {
        const int *in;
        void *out;
    } arg = {.in = denied};

    (void)sqlite3_set_authorizer(db->handle, authorize, arg.out);
    (void)sqlite3_commit_hook(db->handle, veto_commit, arg.out);
}

static int ignore_check(void *arg, int action, const char *a, const char *b,
    const char *c, const char *d)
{
    (void)arg;
    (void)b;
    (void)c;
    (void)d;
    return action == SQLITE_PRAGMA && sqlite3_stricmp(a, "quick_check") == 0
               ? SQLITE_IGNORE
               : SQLITE_OK;
}

void postbag__skip_table_checks(struct db *db, int is_on)
{
    (void)sqlite3_set_authorizer(db->handle, is_on ? ignore_check : NULL, NULL);
}
