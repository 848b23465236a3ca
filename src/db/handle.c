/* SPDX-License-Identifier: MIT */
#include "db/handle.h"

#include <sqlite3.h>

#include "base/abi.h"

const char *postbag__db_path(const struct db *db)
{
    return sqlite3_db_filename(db->handle, "main");
}

const char *postbag__absolute_path(const char *name, char out[DB_PATH_BYTES])
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);

    return name[0] != '/' && vfs != NULL &&
                   (vfs->xFullPathname(vfs, name, DB_PATH_BYTES, out) & 0xff) ==
                       SQLITE_OK
               ? out
               : name;
}

static sqlite3_file *file_of(struct db *db, int which)
{
    sqlite3_file *file = NULL;

    if (db->handle != NULL)
        (void)sqlite3_file_control(db->handle, "main", which, &file);
    return file != NULL && file->pMethods != NULL ? file : NULL;
}

struct sqlite3_file *postbag__db_file(struct db *db)
{
    return file_of(db, SQLITE_FCNTL_FILE_POINTER);
}

struct sqlite3_file *postbag__db_wal(struct db *db)
{
    return file_of(db, SQLITE_FCNTL_JOURNAL_POINTER);
}

int postbag__db_has_moved(struct db *db)
{
    int moved = 0;

    (void)sqlite3_file_control(
        db->handle, "main", SQLITE_FCNTL_HAS_MOVED, &moved);
    return moved;
}

static int is_exclusive(void *ctx, int count, char **values, char **names)
{
    (void)ctx;
    (void)count;
    (void)names;
    return values[0][0] == 'e';
}

int postbag__db_is_exclusive(struct db *db)
{
    return sqlite3_exec(db->handle, "PRAGMA main.locking_mode", is_exclusive,
               NULL, NULL) != SQLITE_OK;
}

const volatile uint32_t *postbag__db_wal_index(struct db *db)
{
    enum { INDEX_REGION_BYTES = 32768 };
    sqlite3_file *file = postbag__db_file(db);
    volatile void *index = NULL;

    if (postbag__db_wal(db) == NULL || file->pMethods->iVersion < 2 ||
        file->pMethods->xShmMap == NULL || postbag__db_is_exclusive(db) ||
        file->pMethods->xShmMap(file, 0, INDEX_REGION_BYTES, 0, &index) !=
            SQLITE_OK)
        return NULL;
    return index;
}

unsigned postbag__db_data_version(struct db *db)
{
    unsigned version = 0;

    (void)sqlite3_file_control(
        db->handle, "main", SQLITE_FCNTL_DATA_VERSION, &version);
    return version;
}

int postbag__db_has_foreign_keys(struct db *db)
{
    int is_on = 0;

    (void)sqlite3_db_config(
        db->handle, SQLITE_DBCONFIG_ENABLE_FKEY, -1, &is_on);
    return is_on;
}

int postbag__db_peek_foreign_keys(struct db *db, int otherwise)
{
    sqlite3_mutex *mutex = sqlite3_db_mutex(db->handle);

    if (mutex == NULL || sqlite3_mutex_try(mutex) != SQLITE_OK)
        return otherwise;
    int is_on = postbag__db_has_foreign_keys(db);
    sqlite3_mutex_leave(mutex);
    return is_on;
}

int postbag__db_peek_is_writing(struct db *db)
{
    sqlite3_mutex *mutex = sqlite3_db_mutex(db->handle);

    if (sqlite3_mutex_try(mutex) != SQLITE_OK)
        return 1;
    int state = sqlite3_txn_state(db->handle, "main");
    sqlite3_mutex_leave(mutex);
    return state == SQLITE_TXN_WRITE;
}

int postbag__db_is_reading(struct db *db)
{
    return sqlite3_txn_state(db->handle, "main") == SQLITE_TXN_READ;
}

void postbag__db_yield(void)
{
    (void)sqlite3_sleep(1);
}

int postbag__db_defer_cancel(const struct db *db, int is_deferred)
{
    const struct postbag_port *port = db->guard.port;

    return port != NULL && POSTBAG__PORT_HAS(port, defer_cancel) &&
           port->defer_cancel(port->ctx, is_deferred);
}
