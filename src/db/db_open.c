/* SPDX-License-Identifier: MIT */
/*
 * Connections: ours, set up for flash, and the application's,
 * checked.  Each belongs to one thread at a time.
 */
#include "db/db.h"

#include <errno.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "postbag/port.h"

enum { SQLITE_FLOOR = 3037000 };

/* ---- the library ---- */

int postbag__db_library_version(void)
{
    return sqlite3_libversion_number();
}

const char *postbag__db_library_name(void)
{
    return sqlite3_libversion();
}

/* By trying: JSON is a build option, or an extension that is loaded
 * automatically.  json_each also needs virtual tables. */
static int check_json(struct postbag_fault *why)
{
    static atomic_int has_json;
    sqlite3 *probe = NULL;
    int rc;

    if (has_json)
        return POSTBAG_OK;
    rc = sqlite3_open_v2(":memory:", &probe, SQLITE_OPEN_READWRITE, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_exec(probe,
            "SELECT json_valid(value) FROM json_each('[1]')", NULL, NULL, NULL);
    (void)sqlite3_close(probe);
    if (rc == SQLITE_NOMEM)
        return postbag__fail(why, POSTBAG_ENOMEM, "out of memory");
    if (rc == SQLITE_ERROR)
        return postbag__fail(why, POSTBAG_ESQLITE,
            "SQLite %s lacks the JSON functions: build it without OMIT_JSON and"
            " OMIT_VIRTUALTABLE (3.37: with ENABLE_JSON1)",
            sqlite3_libversion());
    has_json = rc == SQLITE_OK;
    return POSTBAG_OK;
}

int postbag__db_library_check(struct postbag_fault *why)
{
    if (sqlite3_libversion_number() < SQLITE_FLOOR)
        return postbag__fail(why, POSTBAG_ESQLITE,
            "SQLite %s is too old: STRICT tables need 3.37",
            sqlite3_libversion());
    if (sqlite3_threadsafe() == 0)
        return postbag__fail(why, POSTBAG_ESQLITE,
            "this SQLite was built without threads (THREADSAFE=0)");
    return check_json(why);
}

int postbag__db_checkpoint_is_sound(int version)
{
    if (version >= 3051003 && version != 3052000)
        return 1;
    if (version >= 3050007 && version < 3051000)
        return 1;
    return version >= 3044006 && version < 3045000;
}

/* ---- opening ---- */

/*
 * SQLite's own busy handler sleeps up to 100 ms and then starves beside a
 * writer that commits back to back.  Ours sleeps 0.2 to 1 ms, jittered.
 */
static int wait_for_lock(void *arg, int tries)
{
    struct db *db = arg;
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);

    if ((uint64_t)tries * 600u >= (uint64_t)db->busy_ms * 1000u)
        return 0;
    db->random = db->random * 1664525u + 1013904223u;
    (void)vfs->xSleep(vfs, (int)(200u + (db->random >> 16) % 801u));
    return 1;
}

/* What a pragma answers must be this; what: what is wrong otherwise. */
static int demand(
    struct db *db, const char *pragma, const char *wanted, const char *what)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, pragma);

    if (err == POSTBAG_OK)
        err = postbag__only_row(&s);
    if (err == POSTBAG_OK && strcmp(postbag__col_string(&s, 0), wanted) != 0)
        err = postbag__fail(&db->fault, POSTBAG_ESTORAGE, "%s (it is %s)", what,
            postbag__col_string(&s, 0));
    postbag__finalize(&s);
    return err;
}

static int set_wal(struct db *db)
{
    return demand(db, "PRAGMA journal_mode=WAL", "wal",
        "the database cannot be put into WAL mode");
}

static int check_encoding(struct db *db)
{
    return demand(db, "PRAGMA main.encoding", "UTF-8",
        "an outbox needs a database of UTF-8");
}

/*
 * Is this the database of somebody who has nothing to do with us?  Then even
 * its journal mode stays as it is; the checks of the schema will refuse it.
 * A database that may become an outbox (DB_CREATE) is one unless names of
 * ours are taken in it.
 */
static int is_foreign(struct db *db, enum db_open_mode mode, int *out)
{
    int64_t ours = 0;
    int64_t taken = 0;
    int err = postbag__query_i64(db,
        "SELECT count(*) FROM main.sqlite_schema WHERE name = 'outbox_meta'",
        &ours);

    if (err == POSTBAG_OK)
        err = postbag__query_i64(db,
            "SELECT count(*) FROM main.sqlite_schema"
            " WHERE name IN ('outbox', 'inbox')",
            &taken);
    *out = ours == 0 && (mode != DB_CREATE || taken > 0);
    return err;
}

/* A database that becomes one with a WAL gets the room for it before. */
static int enter_wal(struct db *db, const struct postbag_port *port)
{
    int err = POSTBAG_OK;

    if (port != NULL && !postbag__db_says_wal(db))
        err = postbag__shm_back(db, port, 0);
    return err == POSTBAG_OK ? set_wal(db) : err;
}

/* The lock that the first read would take, then room for the index: beside a
 * process that has the database to itself no -shm is made. */
static int join_wal(struct db *db, const struct postbag_port *port)
{
    sqlite3_file *file = postbag__db_file(db);
    int tries = 0;
    int rc;
    int err;

    do {
        rc = file->pMethods->xLock(file, SQLITE_LOCK_SHARED);
    } while (rc == SQLITE_BUSY && wait_for_lock(db, tries++));
    err = postbag__db_fault(db, rc);
    if (err == POSTBAG_EBUSY)
        return postbag__fail(&db->fault, err,
            "database is locked: another process has it open, and one of"
            " the two wants it alone (option single_process, a vacuum)");
    return err == POSTBAG_OK ? postbag__shm_back(db, port, 0) : err;
}

void postbag__db_defend(struct db *db, int is_on)
{
    (void)sqlite3_db_config(
        db->handle, SQLITE_DBCONFIG_DEFENSIVE, is_on, (int *)NULL);
}

static int refuse_read_only(struct db *db)
{
    (void)postbag__fail(
        &db->fault, POSTBAG_ESTORAGE, "the database cannot be written");
    db->fault.cause = SQLITE_READONLY;
    postbag__db_name_file(db, NULL, 0);
    return POSTBAG_ESTORAGE;
}

static int configure(struct db *db, const struct postbag_port *port,
    enum db_open_mode mode, enum db_sync sync)
{
    int persist = 1;
    int foreign = 0;
    int err;

    (void)sqlite3_extended_result_codes(db->handle, 1);
    (void)sqlite3_busy_handler(db->handle, wait_for_lock, db);
    postbag__db_defend(db, 1);
    /* before the first look: it takes the lock that each connection has its
       share of, and keeps it */
    err = mode == DB_ALONE ? postbag__exec(db, "PRAGMA locking_mode=EXCLUSIVE")
                           : POSTBAG_OK;
    /* before the first read, which may have to make the index anew */
    if (err == POSTBAG_OK && port != NULL && postbag__db_says_wal(db))
        err = join_wal(db, port);
    if (err == POSTBAG_OK)
        err = postbag__exec(db, "PRAGMA trusted_schema=OFF;"
                                "PRAGMA cache_size=-64;"
                                "PRAGMA mmap_size=0;"
                                "PRAGMA wal_autocheckpoint=0");
    if (err == POSTBAG_OK)
        err = postbag__rollback_prepare(db);
    if (err == POSTBAG_OK)
        err = check_encoding(db);
    if (err != POSTBAG_OK || mode == DB_READ || mode == DB_SCRATCH)
        return err;
    if (sqlite3_db_readonly(db->handle, "main") == 1)
        return refuse_read_only(db);
    err = is_foreign(db, mode, &foreign);
    if (err != POSTBAG_OK || foreign)
        return err;
    err = enter_wal(db, port);
    if (err == POSTBAG_OK)
        err = postbag__exec(db, "PRAGMA secure_delete=FAST");
    if (err == POSTBAG_OK)
        err = postbag__exec(db, sync == DB_FULL ? "PRAGMA synchronous=FULL"
                                                : "PRAGMA synchronous=NORMAL");
    db->sync = sync;
    /* keep the -wal file's blocks: laying it out anew costs flash */
    (void)sqlite3_file_control(
        db->handle, "main", SQLITE_FCNTL_PERSIST_WAL, &persist);
    return err;
}

/* SQLite cannot tell a file that it may not make from one that it cannot make
 * for want of an inode. */
static int explain(
    struct db *db, const struct postbag_port *port, const char *path, int err)
{
    struct postbag_room room;

    if (err != POSTBAG_EIO || !POSTBAG__PORT_HAS(port, room) ||
        port->room(port->ctx, path, &room) != POSTBAG_OK ||
        room.free_files != 0)
        return err;
    return postbag__fail_file(&db->fault, POSTBAG_ENOSPC,
        "storage is full: no inode is left for another file", path, ENOSPC);
}

/* For a connection that could not be opened. */
static int give_up(
    struct db *db, const struct postbag_port *port, const char *path, int err)
{
    if (port != NULL)
        err = explain(db, port, path, err);
    postbag__db_close(db);
    return err;
}

int postbag__db_open_backed(struct db *db, const struct postbag_port *port,
    const char *path, unsigned how, enum db_sync sync, uint32_t busy_ms)
{
    enum db_open_mode mode = (enum db_open_mode)(how & ~(unsigned)DB_TRAITS);
    int err;

    memset(db, 0, sizeof(*db));
    db->owned = 1;
    db->traits = how & DB_TRAITS;
    db->busy_ms = busy_ms;
    sqlite3_randomness(sizeof(db->random), &db->random);
    err = postbag__db_library_check(&db->fault);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__db_connect(db, path, mode);
    if (err == POSTBAG_OK)
        err = configure(db, port, mode, sync);
    return err == POSTBAG_OK ? err : give_up(db, port, path, err);
}

int postbag__db_open(struct db *db, const char *path, unsigned how,
    enum db_sync sync, uint32_t busy_ms)
{
    return postbag__db_open_backed(db, NULL, path, how, sync, busy_ms);
}

static int bear_damage(struct db *db)
{
    (void)sqlite3_extended_result_codes(db->handle, 1);
    /* so that a file that is too short, or a line of the schema that is wrong,
       does not hide the rest */
    return postbag__exec(db, "PRAGMA trusted_schema=OFF;PRAGMA mmap_size=0;"
                             "PRAGMA writable_schema=ON");
}

int postbag__db_open_damaged(
    struct db *db, const char *path, unsigned traits, int is_frozen)
{
    int err;

    memset(db, 0, sizeof(*db));
    db->traits = traits;
    db->owned = 1;
    err = postbag__db_library_check(&db->fault);
    if (err == POSTBAG_OK)
        err = postbag__db_connect_reader(
            db, path, is_frozen ? "?immutable=1" : "");
    if (err != POSTBAG_OK)
        return give_up(db, NULL, path, err);
    err = bear_damage(db);
    return err == POSTBAG_OK ? err : give_up(db, NULL, path, err);
}

/* Beside the file itself, wherever a link to it stands.  In doubt: no. */
static int lacks(struct db *db, const char *end)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
    char *path = sqlite3_mprintf("%s%s", postbag__db_path(db), end);
    int is_there = 1;
    int rc = SQLITE_NOMEM;

    if (path != NULL)
        rc = vfs->xAccess(vfs, path, SQLITE_ACCESS_EXISTS, &is_there);
    sqlite3_free(path);
    return rc == SQLITE_OK && !is_there;
}

/* How a copy is read; NULL: it is none.  In the locking mode EXCLUSIVE SQLite
 * keeps the index of a WAL in its own memory. */
static const char *query_of_copy(const char *path)
{
    struct db look = {.owned = 1};
    const char *query = NULL;

    if (postbag__db_connect_reader(&look, path, "?immutable=1") == POSTBAG_OK &&
        postbag__db_says_wal(&look)) {
        if (lacks(&look, "-wal"))
            query = "?immutable=1";
        else if (lacks(&look, "-shm"))
            query = "?vfs=unix-none";
    }
    postbag__db_close(&look);
    return query;
}

int postbag__db_open_copy(struct db *db, const char *path, int is_damaged)
{
    int cause = db->fault.cause & 0xff;
    const char *query = NULL;
    int err;

    if (cause == SQLITE_CANTOPEN || cause == SQLITE_READONLY)
        query = query_of_copy(path);
    if (query == NULL)
        return POSTBAG_EIO;
    db->fault = (struct postbag_fault){0};
    db->traits = 0;
    err = postbag__db_connect_reader(db, path, query);
    if (err != POSTBAG_OK)
        return give_up(db, NULL, path, err);
    err = postbag__exec(db, "PRAGMA locking_mode=EXCLUSIVE");
    if (err == POSTBAG_OK)
        err = is_damaged ? bear_damage(db)
                         : configure(db, NULL, DB_READ, DB_FULL);
    return err == POSTBAG_OK ? err : give_up(db, NULL, path, err);
}

void postbag__db_close(struct db *db)
{
    (void)sqlite3_finalize(db->rollback);
    db->rollback = NULL;
    if (db->owned && db->handle != NULL) {
        /* SQLite opens the WAL at the first read, which may not have come */
        postbag__shm_forget(db);
        (void)sqlite3_close_v2(db->handle);
    }
    db->handle = NULL;
}

const char *postbag__db_path(const struct db *db)
{
    return sqlite3_db_filename(db->handle, "main");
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

/* Two copies of SQLite in one process break each other's file locks.  A
 * connection of another copy has a VFS that is not in our list. */
static int check_same_library(struct db *db, const sqlite3_vfs *theirs)
{
    sqlite3_vfs *ours = sqlite3_vfs_find(NULL);

    while (ours != NULL && ours != theirs)
        ours = ours->pNext;
    if (theirs != NULL && ours == theirs)
        return POSTBAG_OK;
    return postbag__fail(&db->fault, POSTBAG_ESQLITE,
        "this connection belongs to another copy of the SQLite library");
}

static int check_is_wal(struct db *db)
{
    return demand(db, "PRAGMA main.journal_mode", "wal",
        "the connection is not in WAL mode: PRAGMA journal_mode=WAL");
}

int postbag__db_borrow(struct db *db, struct sqlite3 *handle)
{
    sqlite3_vfs *vfs = NULL;
    int err;

    memset(db, 0, sizeof(*db));
    db->handle = handle;
    db->sync = DB_FULL;
    err = postbag__db_library_check(&db->fault);
    (void)sqlite3_file_control(handle, "main", SQLITE_FCNTL_VFS_POINTER, &vfs);
    if (err == POSTBAG_OK)
        err = check_same_library(db, vfs);
    if (err != POSTBAG_OK)
        return err;
    postbag__db_learn_traits(db, vfs->zName);
    err = check_is_wal(db);
    if (err == POSTBAG_OK)
        err = check_encoding(db);
    return err;
}

int postbag__db_pragma(struct db *db, const char *pragma, int64_t *out)
{
    char sql[64];

    (void)snprintf(sql, sizeof(sql), "PRAGMA %s", pragma);
    return postbag__query_i64(db, sql, out);
}
