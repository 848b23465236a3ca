/* SPDX-License-Identifier: MIT */
#include "db/fault.h"

#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "db/unreadable.h"

/* ---- result codes ---- */

/* Maps a constraint error to a Postbag error, by the text that Postbag's triggers
 * pass to RAISE. */
static int constraint_error(const char *text)
{
    if (strstr(text, "outbox is full") != NULL ||
        strstr(text, "inbox is full") != NULL)
        return POSTBAG_EFULL;
    if (strstr(text, " is larger than ") != NULL)
        return POSTBAG_ETOOBIG;
    return POSTBAG_EINVAL;
}

/*
 * Maps a schema error to a Postbag error.  "unsupported file format" counts as
 * corruption.  SQLite gives that message if the file's format number is higher than
 * any that it knows.  But no newer format exists, so the number must be corrupt.
 */
static int schema_error(const char *text)
{
    return strcmp(text, "unsupported file format") == 0 ? POSTBAG_ECORRUPT
                                                        : POSTBAG_ESCHEMA;
}

static int error_of(int extended, const char *text)
{
    if (extended == SQLITE_IOERR_NOMEM)
        return POSTBAG_ENOMEM;
    if (extended == SQLITE_IOERR_SHMSIZE)
        return POSTBAG_ENOSPC;
    switch (extended & 0xff) {
    case SQLITE_OK:
    case SQLITE_ROW:
    case SQLITE_DONE:
        return POSTBAG_OK;
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
        return POSTBAG_EBUSY;
    case SQLITE_FULL:
        return POSTBAG_ENOSPC;
    case SQLITE_NOMEM:
        return POSTBAG_ENOMEM;
    case SQLITE_TOOBIG:
        return POSTBAG_ETOOBIG;
    case SQLITE_CONSTRAINT:
        return constraint_error(text);
    case SQLITE_CORRUPT:
    case SQLITE_NOTADB:
        return POSTBAG_ECORRUPT;
    case SQLITE_INTERRUPT:
    case SQLITE_ABORT:
        return POSTBAG_EAGAIN;
    case SQLITE_ERROR:
    case SQLITE_SCHEMA:
        return schema_error(text);
    case SQLITE_AUTH:
        return POSTBAG_ESTATE;
    case SQLITE_MISUSE:
    case SQLITE_RANGE:
    case SQLITE_MISMATCH:
        return POSTBAG_EINVAL;
    default:
        return POSTBAG_EIO;
    }
}

/* Returns 1 if an I/O error was caused by a full disk or quota.  This checks errno,
 * because SQLite's error code names only the operation that failed.
 *
 * A failed sync never counts as a lack of space, even on a full disk.  It is a
 * worse failure, because we do not know which data has reached the disk. */
static int is_out_of_space(struct db *db, int extended)
{
    int cause = db->handle == NULL ? 0 : sqlite3_system_errno(db->handle);

    return extended != SQLITE_IOERR_FSYNC &&
           (cause == ENOSPC || cause == EDQUOT);
}

int postbag__db_fault_at(struct db *db, int rc, const char *path)
{
    static const char ours[] = "postbag: ";
    int errnum = errno;
    int extended = rc;
    const char *text = sqlite3_errstr(rc);
    int err;

    if (db->handle != NULL && rc != SQLITE_MISUSE) {
        extended = sqlite3_extended_errcode(db->handle);
        text = sqlite3_errmsg(db->handle);
        if ((extended & 0xff) != (rc & 0xff)) {
            extended = rc;
            text = sqlite3_errstr(rc);
        }
    }
    err = error_of(extended, text);
    if (err == POSTBAG_EIO && is_out_of_space(db, extended)) {
        err = POSTBAG_ENOSPC;
        text = "storage is full or a quota is exceeded";
    }
    /* This error occurs, for example, if the root file system is read-only. */
    if (extended == SQLITE_IOERR_GETTEMPPATH)
        text = "no folder for temporary files: set SQLITE_TMPDIR";
    if (err == POSTBAG_EIO && extended == SQLITE_IOERR_SHMMAP)
        text = "cannot map the -shm file: use UBIFS or ext4; storage without"
               " mmap needs option single_process";
    /* Remove the prefix "postbag: " of our triggers' messages, which is redundant
     * in a Postbag error. */
    if (strncmp(text, ours, strlen(ours)) == 0)
        text += strlen(ours);
    if (err != POSTBAG_OK) {
        (void)postbag__fail(&db->fault, err, "%s", text);
        db->fault.cause = extended;
    }
    if (err == POSTBAG_EIO || err == POSTBAG_ENOSPC)
        postbag__db_name_file(db, path, errnum);
    return err == POSTBAG_ECORRUPT ? postbag__explain_unreadable(db) : err;
}

int postbag__db_fault(struct db *db, int rc)
{
    return postbag__db_fault_at(db, rc, NULL);
}

int postbag__db_pass(struct db *db, const struct db *from, int err)
{
    return err >= 0 ? err : postbag__pass(&db->fault, &from->fault);
}

int postbag__db_last(struct db *db)
{
    return postbag__db_fault(db, sqlite3_errcode(db->handle));
}

int postbag__db_has_met_damage(struct db *db, int err)
{
    return (sqlite3_errcode(db->handle) & 0xff) == SQLITE_CORRUPT ||
           (err == POSTBAG_ECORRUPT && db->fault.cause != SQLITE_NOTADB);
}

/* ---- which file failed, and why ---- */

/* When a file operation fails, SQLite's error message names neither the file
 * nor the operating system's reason.  The code below works out both.  It cannot
 * rely on sqlite3_system_errno, because some failures, such as a failed COMMIT,
 * do not set that value. */

/* The size of a path buffer.  It is enough for any path that SQLite's unix VFS
 * accepts (512 bytes), plus a suffix such as "-wal". */
enum { PATH_BYTES = 600 };

struct reason {
    const char *db_path;
    char path[PATH_BYTES];
    int errnum;
};

static void set_path(struct reason *r, const char *suffix)
{
    (void)snprintf(r->path, sizeof(r->path), "%s%s", r->db_path, suffix);
}

static void set_directory(struct reason *r)
{
    char *slash;

    set_path(r, "");
    slash = strrchr(r->path, '/');
    if (slash == NULL)
        (void)snprintf(r->path, sizeof(r->path), ".");
    else
        slash[slash == r->path] = '\0';
}

/* Returns 0 if path can be read and written, and otherwise the errno. */
static int access_error(const char *path)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
    int is_allowed = 0;

    errno = 0;
    (void)vfs->xAccess(vfs, path, SQLITE_ACCESS_READWRITE, &is_allowed);
    return is_allowed ? 0 : errno;
}

/* Finds out which of the database's files caused a failed open, by testing the
 * access to each.  If a file is missing, its directory is tested instead.  Returns
 * 1 and sets r->path and r->errnum if a test fails.
 *
 * SQLite's own errno cannot be used for this.  After a failed open, it may come
 * from a second attempt in read-only mode. */
static int find_refused(struct reason *r, int skip_database)
{
    static const char *const suffixes[] = {"", "-wal", "-shm"};

    for (int i = skip_database; i < 3; i++) {
        set_path(r, suffixes[i]);
        r->errnum = access_error(r->path);
        if (r->errnum == ENOENT) {
            set_directory(r);
            r->errnum = access_error(r->path);
            set_path(r, suffixes[i]);
        }
        if (r->errnum != 0)
            return 1;
    }
    return 0;
}

int postbag__db_check_access(struct db *db)
{
    static const char *const suffixes[] = {"", "-wal", "-shm"};
    struct reason r = {.db_path = postbag__db_path(db)};
    /* single_process uses no -shm file */
    int count = (db->traits & DB_SINGLE) != 0 ? 2 : 3;

    for (int i = 0; i < count; i++) {
        set_path(&r, suffixes[i]);
        r.errnum = access_error(r.path);
        if (r.errnum == EACCES || r.errnum == EPERM || r.errnum == EROFS)
            return postbag__fail_file(&db->fault, POSTBAG_EIO,
                "the database cannot be written", r.path, r.errnum);
    }
    return POSTBAG_OK;
}

/*
 * Returns 1 if this file caused the error `errnum`.  SQLite never clears a file's
 * last errno, so that value may be left over from an older error.  The file is
 * therefore blamed only if the value equals `errnum`.
 */
static int has_failed_with(sqlite3_file *file, int errnum)
{
    int last = 0;

    if (file != NULL)
        (void)file->pMethods->xFileControl(
            file, SQLITE_FCNTL_LAST_ERRNO, &last);
    return last != 0 && last == errnum;
}

static int is_about_shm(int code)
{
    return code == SQLITE_IOERR_SHMOPEN || code == SQLITE_IOERR_SHMSIZE ||
           code == SQLITE_IOERR_SHMLOCK || code == SQLITE_IOERR_SHMMAP;
}

static void find_failed(struct reason *r, struct db *db, int code, int errnum)
{
    set_path(r, is_about_shm(code) ? "-shm" : "");
    r->errnum = errnum;
    /* Report an errno for SQLITE_FULL only if it is ENOSPC.  SQLite also returns
     * this code when max_page_count is reached, and errno is then unrelated. */
    if (code == SQLITE_FULL) {
        r->errnum = errnum == ENOSPC ? errnum : 0;
        return;
    }
    if (is_about_shm(code) || has_failed_with(postbag__db_file(db), errnum))
        return;
    if (has_failed_with(postbag__db_wal(db), errnum))
        set_path(r, "-wal");
    else if ((code & 0xff) == SQLITE_READONLY ||
             sqlite3_system_errno(db->handle) != errnum)
        r->errnum = 0;
}

void postbag__db_name_file(struct db *db, const char *path, int errnum)
{
    int code = db->fault.cause;
    int is_refusal =
        (code & 0xff) == SQLITE_CANTOPEN || (code & 0xff) == SQLITE_READONLY;
    int is_open = path == NULL && db->handle != NULL;
    struct reason r = {.db_path = is_open ? postbag__db_path(db) : path};

    if (r.db_path == NULL || r.db_path[0] == '\0')
        return;
    if (is_refusal &&
        find_refused(&r, is_open && (code & 0xff) == SQLITE_CANTOPEN)) {
        errnum = r.errnum;
    } else if (is_open) {
        find_failed(&r, db, code, errnum);
        errnum = r.errnum;
    } else {
        set_path(&r, "");
    }
    (void)postbag__fail_file(
        &db->fault, db->fault.code, db->fault.text, r.path, errnum);
    db->fault.cause = code;
}
