/* SPDX-License-Identifier: MIT */
/* See file_lock.h. */
#include "db/file_lock.h"

#include <sqlite3.h>

#include "base/error.h"
#include "base/side_file.h"
#include "db/db.h"

static int open_file(sqlite3 **out, const char *path, int flags)
{
    *out = NULL;
    return path == NULL ? SQLITE_NOMEM
                        : sqlite3_open_v2(path, out, flags, NULL);
}

/* Only a new file inherits the database's access.  The port opens and closes the file for
 * that, which would drop a lock that this process has on it. */
static int open_or_create(sqlite3 **out, struct db *db,
    const struct postbag_port *port, const char *path)
{
    int rc = open_file(out, path, SQLITE_OPEN_READWRITE);

    if (rc != SQLITE_CANTOPEN)
        return rc;
    postbag__file_lock_release(*out);
    rc = open_file(out, path, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE);
    if (rc == SQLITE_OK)
        postbag__side_inherit(port, postbag__db_path(db), path);
    return rc;
}

int postbag__file_lock_take(sqlite3 **out, struct db *db,
    const struct postbag_port *port, const char *suffix, int wait_ms)
{
    char *path = sqlite3_mprintf("%s%s", postbag__db_path(db), suffix);
    int rc = open_or_create(out, db, port, path);
    int err = POSTBAG_OK;

    /* On a read-only file, BEGIN EXCLUSIVE would succeed without the lock. */
    if (rc == SQLITE_OK && sqlite3_db_readonly(*out, "main") != 0)
        rc = SQLITE_READONLY;
    if (rc == SQLITE_OK) {
        (void)sqlite3_busy_timeout(*out, wait_ms);
        rc = sqlite3_exec(*out, "PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE",
            NULL, NULL, NULL);
    }
    if (rc != SQLITE_OK) {
        err = postbag__fail(&db->fault,
            rc == SQLITE_BUSY    ? POSTBAG_EBUSY
            : rc == SQLITE_NOMEM ? POSTBAG_ENOMEM
                                 : POSTBAG_EIO,
            "cannot lock %s%s: %s", postbag__db_path(db), suffix,
            sqlite3_errstr(rc));
        postbag__file_lock_release(*out);
        *out = NULL;
    }
    sqlite3_free(path);
    return err;
}

void postbag__file_lock_release(sqlite3 *lock)
{
    (void)sqlite3_close(lock);
}

int postbag__file_lock_is_held(struct db *db, const char *suffix)
{
    char *path = sqlite3_mprintf("%s%s", postbag__db_path(db), suffix);
    sqlite3 *reader;
    int rc = open_file(&reader, path, SQLITE_OPEN_READONLY);

    if (rc == SQLITE_OK)
        rc = sqlite3_exec(reader, "PRAGMA schema_version", NULL, NULL, NULL);
    (void)sqlite3_close(reader);
    sqlite3_free(path);
    return rc == SQLITE_BUSY;
}
