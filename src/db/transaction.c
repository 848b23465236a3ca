/* SPDX-License-Identifier: MIT */
#include "db/transaction.h"

#include <errno.h>
#include <sqlite3.h>

#include "base/error.h"
#include "db/failed_commit.h"
#include "db/failed_sync.h"
#include "db/fault.h"
#include "db/guard.h"
#include "db/query.h"
#include "db/rest.h"

int postbag__begin(struct db *db, enum db_sync sync)
{
    /* A thread with a turn has rested before it entered the gate. */
    int err = db->has_turn ? POSTBAG_OK : postbag__rest(db);

    if (err != POSTBAG_OK)
        return err;
    if (db->owned && sync != db->sync) {
        err = postbag__exec(db, sync == DB_FULL ? "PRAGMA synchronous=FULL"
                                                : "PRAGMA synchronous=NORMAL");
        if (err != POSTBAG_OK)
            return err;
        db->sync = sync;
    }
    return postbag__begin_now(db);
}

int postbag__begin_now(struct db *db)
{
    int err = SQL_RUN(db, "BEGIN IMMEDIATE");

    if (err != POSTBAG_OK)
        return err;
    postbag__guard_note_write_lock(db);
    postbag__rest_note_lock(db);
    return POSTBAG_OK;
}

/* Returns the error to report for a failed COMMIT: `err`, or EIO if the outcome is
 * unknown.
 *
 * The outcome is unknown if the commit may be in the WAL despite the failure,
 * because it could then reappear after a crash.  There are two such cases:
 * - SQLite wrote the commit to the WAL, and then ran out of memory or space while
 *   it updated the WAL index.
 * - SQLite ran out of space while it wrote to the WAL, and we cannot erase the
 *   frame that marks the commit. */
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
        err = commit_error(db, SQL_RUN(db, "COMMIT"));
    db->commits++;
    if (err != POSTBAG_OK)
        postbag__rollback(db);
    postbag__rest_note_unlock(db);
    if (err == POSTBAG_EIO)
        postbag__note_failed_sync(db);
    return err;
}

int postbag__rollback_prepare(struct db *db)
{
    struct stmt s;
    int err = postbag__stmt_open(db, &s, "ROLLBACK");

    (void)sqlite3_finalize(db->rollback);
    db->rollback = s.handle;
    return err;
}

void postbag__rollback(struct db *db)
{
    int is_overtaken;

    postbag__rest_note_unlock(db);
    if (!postbag__in_transaction(db) || postbag__is_forked(db))
        return;
    is_overtaken = postbag__guard_is_overtaken(db);
    if (db->rollback != NULL) {
        (void)sqlite3_step(db->rollback);
        (void)sqlite3_reset(db->rollback);
    }
    /* If the precompiled ROLLBACK is missing or has failed, run a new one.  Do not
     * use postbag__exec for that, because it could overwrite the error in
     * db->fault. */
    if (postbag__in_transaction(db))
        (void)sqlite3_exec(db->handle, "ROLLBACK", NULL, NULL, NULL);
    /* If we lost the write lock, another process may have committed during this
     * transaction.  SQLite would then keep using cached pages from before that
     * commit.  So empty its page cache. */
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

/* Returns 1 if this PRAGMA would change the shared connection in a way that
 * outlasts the transaction. */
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

/* The commit hook.  A nonzero result turns a commit into a rollback.  The hook is
 * needed when an error ends a command handler's transaction early.  Without it,
 * each further statement of the handler would commit on its own. */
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
