/* SPDX-License-Identifier: MIT */
/*
 * Invalidates the WAL's frames when a connection closes, without shrinking the WAL
 * file.
 *
 * That is safe only if no other connection is open and every frame is checkpointed.
 * Only SQLite can check these conditions without a race.  So we let SQLite decide:
 * - We set journal_size_limit to 0.  At the close, SQLite then takes an exclusive
 *   lock, and truncates the WAL only if both conditions are met.
 * - We intercept that truncation, and erase the WAL's header instead.
 */
#include "db/last_close.h"

#include <sqlite3.h>
#include <string.h>

#include "db/query.h"

enum { WAL_HEADER_BYTES = 32 };

struct closing {
    sqlite3_io_methods
        methods; /* must be first: pMethods is cast to this struct */
    const sqlite3_io_methods *real;
    sqlite3_file *database;
    const volatile uint32_t *index; /* the WAL index's header, or NULL */
    int64_t page_size;
};

/*
 * Removes the database file's preallocated space, by truncating the file to the
 * size of its pages.  This must happen before the WAL is emptied.  With an empty
 * WAL, SQLite would permanently count the preallocated space as database pages.
 *
 * SQLite's own checkpoint is not enough, because it truncates the file only if
 * there is a WAL frame to copy.
 */
static void trim_database(const struct closing *c)
{
    sqlite3_file *file = c->database;
    int no_chunks = 0;

    if (c->index == NULL || c->index[INDEX_MAX_FRAME] == 0)
        return;
    (void)file->pMethods->xFileControl(
        file, SQLITE_FCNTL_CHUNK_SIZE, &no_chunks);
    (void)file->pMethods->xTruncate(file, c->index[INDEX_PAGES] * c->page_size);
}

static int erase_header(const struct closing *c, sqlite3_file *wal)
{
    static const unsigned char zeros[WAL_HEADER_BYTES];
    unsigned char header[WAL_HEADER_BYTES];
    int rc;

    if (c->real->xRead(wal, header, sizeof(header), 0) == SQLITE_OK &&
        memcmp(header, zeros, sizeof(zeros)) == 0)
        return SQLITE_OK;
    trim_database(c);
    /* Sync the database file before the WAL is invalidated.  Another connection may
     * have checkpointed the frames without a sync. */
    rc = c->database->pMethods->xSync(c->database, SQLITE_SYNC_NORMAL);
    if (rc != SQLITE_OK)
        return rc;
    /* Erase the header by overwriting it.  On a full copy-on-write file system that
     * write fails, so fall back to truncating the WAL, which still works. */
    if (c->real->xWrite(wal, zeros, sizeof(zeros), 0) != SQLITE_OK)
        rc = c->real->xTruncate(wal, 0);
    return rc == SQLITE_OK ? c->real->xSync(wal, SQLITE_SYNC_NORMAL) : rc;
}

/* ---- wrappers for the WAL's file methods during the close ---- */

/* Removes our wrappers from the WAL file before a call to one of its real methods.
 * A VFS may use pMethods to find its own state, so pMethods must have its original
 * value during the call.  rewrap() puts the wrappers back. */
static const struct closing *unwrap(sqlite3_file *wal)
{
    const struct closing *c = (const struct closing *)wal->pMethods;

    wal->pMethods = c->real;
    return c;
}

static int rewrap(const struct closing *c, sqlite3_file *wal, int rc)
{
    wal->pMethods = &c->methods;
    return rc;
}

static int on_read(sqlite3_file *wal, void *to, int len, sqlite3_int64 at)
{
    const struct closing *c = unwrap(wal);

    return rewrap(c, wal, c->real->xRead(wal, to, len, at));
}

static int on_sync(sqlite3_file *wal, int flags)
{
    const struct closing *c = unwrap(wal);

    return rewrap(c, wal, c->real->xSync(wal, flags));
}

static int on_size(sqlite3_file *wal, sqlite3_int64 *out)
{
    const struct closing *c = unwrap(wal);

    return rewrap(c, wal, c->real->xFileSize(wal, out));
}

static int on_truncate(sqlite3_file *wal, sqlite3_int64 size)
{
    (void)size;
    return erase_header(unwrap(wal), wal);
}

static int on_close(sqlite3_file *wal)
{
    return unwrap(wal)->real->xClose(wal);
}

void postbag__close_and_clear_wal(struct db *db)
{
    struct closing c = {.database = postbag__db_file(db)};
    sqlite3_file *wal = NULL;
    /* Keep the last error, because callers read db->fault after the close. */
    const struct postbag_fault fault = db->fault;
    int persists = -1;

    if (c.database != NULL)
        (void)c.database->pMethods->xFileControl(
            c.database, SQLITE_FCNTL_PERSIST_WAL, &persists);
    if (persists == 1 &&
        sqlite3_exec(db->handle, "PRAGMA main.journal_size_limit=0", NULL, NULL,
            NULL) == SQLITE_OK)
        wal = postbag__db_wal(db);
    if (wal != NULL) {
        if (SQL_GET(db, "PRAGMA main.page_size", SQL_TO(&c.page_size)) ==
            POSTBAG_OK)
            c.index = postbag__db_wal_index(db);
        postbag__stmt_cache_clear(db);
        db->fault = fault;
        c.real = wal->pMethods;
        c.methods = *c.real;
        c.methods.xRead = on_read;
        c.methods.xSync = on_sync;
        c.methods.xFileSize = on_size;
        c.methods.xTruncate = on_truncate;
        c.methods.xClose = on_close;
        wal->pMethods = &c.methods;
        if (sqlite3_close(db->handle) == SQLITE_OK)
            return;
        /* The close failed because a command handler has left a statement
         * unfinalized.  SQLite will close the connection later, after this function
         * has returned.  But wal->pMethods points into the local variable `c`,
         * which will be gone by then.  So restore the file's real methods now. */
        wal->pMethods = c.real;
    }
    (void)sqlite3_close_v2(db->handle);
}
