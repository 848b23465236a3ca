/* SPDX-License-Identifier: MIT */
/*
 * What SQLite hears only when a connection is made: the name of the
 * file, its VFS, what the storage does to a sector (enum db_trait).  The thread
 * of the connection.
 */
#include <sqlite3.h>
#include <string.h>

#include "base/error.h"
#include "db/db.h"

static const char single_vfs[] = "unix-excl";

/* The path as a URI: what means something there stands as its number. */
static char *uri_of(const char *path, const char *query)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyz"
                                "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-";
    char *uri = sqlite3_mprintf("file:%s", path[0] == '/' ? "//" : "./");

    for (; uri != NULL && *path != '\0'; path++)
        uri = strchr(plain, *path) != NULL
                  ? sqlite3_mprintf("%z%c", uri, *path)
                  : sqlite3_mprintf("%z%%%02x", uri, (unsigned char)*path);
    return uri == NULL ? NULL : sqlite3_mprintf("%z%s", uri, query);
}

/* A path is a path, also where SQLite is built to take "file:..." for a URI. */
static char *name_of(const char *path, const char *query)
{
    const char *here = strncmp(path, "file:", 5) == 0 ? "./" : "";

    return query != NULL ? uri_of(path, query)
                         : sqlite3_mprintf("%s%s", here, path);
}

static int open_name(
    struct db *db, const char *path, const char *query, int flags)
{
    const char *vfs = (db->traits & DB_SINGLE) != 0 ? single_vfs : NULL;
    char *name = name_of(path, query);
    int rc = SQLITE_NOMEM;

    if (name != NULL)
        rc = sqlite3_open_v2(name, &db->handle,
            flags | SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX, vfs);
    sqlite3_free(name);
    return postbag__db_fault_at(db, rc, path);
}

int postbag__db_connect_reader(
    struct db *db, const char *path, const char *query)
{
    int err;

    /* for a file that is opened to be read, unix-excl is as the usual VFS: it
       keeps nobody out, and makes a -shm */
    err = open_name(db, path, query,
        (db->traits & DB_SINGLE) != 0 ? SQLITE_OPEN_READWRITE
                                      : SQLITE_OPEN_READONLY);
    if (err == POSTBAG_OK)
        (void)sqlite3_db_config(
            db->handle, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, (int *)NULL);
    return err;
}

int postbag__db_connect(struct db *db, const char *path, enum db_open_mode mode)
{
    int flags = SQLITE_OPEN_READWRITE;

    if ((db->traits & DB_SINGLE) != 0 && sqlite3_vfs_find(single_vfs) == NULL)
        return postbag__fail(&db->fault, POSTBAG_ESQLITE,
            "single_process: this SQLite has no VFS %s", single_vfs);
    if (mode == DB_READ)
        return postbag__db_connect_reader(db, path, NULL);
    if (mode == DB_CREATE || mode == DB_SCRATCH)
        flags |= SQLITE_OPEN_CREATE;
    return open_name(
        db, path, (db->traits & DB_PADDED) != 0 ? "?psow=0" : NULL, flags);
}

unsigned postbag__db_traits(uint32_t single_process, uint32_t sector_padding)
{
    return (single_process ? DB_SINGLE : 0u) |
           (sector_padding ? DB_PADDED : 0u);
}

void postbag__db_learn_traits(struct db *db, const char *vfs_name)
{
    sqlite3_file *file = postbag__db_file(db);

    db->traits = postbag__db_traits(strcmp(vfs_name, single_vfs) == 0,
        file != NULL && (file->pMethods->xDeviceCharacteristics(file) &
                            SQLITE_IOCAP_POWERSAFE_OVERWRITE) == 0);
}

int postbag__db_demand_traits(struct db *db, unsigned traits)
{
    unsigned lacking = traits & ~db->traits;

    if ((lacking & DB_SINGLE) != 0)
        return postbag__fail(&db->fault, POSTBAG_ESTORAGE,
            "option single_process: open your connection with the VFS %s",
            single_vfs);
    if (lacking != 0)
        return postbag__fail(&db->fault, POSTBAG_ESTORAGE,
            "option sector_padding: open your connection as file:PATH?psow=0");
    return POSTBAG_OK;
}
