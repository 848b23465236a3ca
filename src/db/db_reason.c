/* SPDX-License-Identifier: MIT */
/*
 * Which file a storage error of SQLite is about, and the system's reason.
 * SQLite's own text has neither, and sqlite3_system_errno is not set by every
 * path (a failed COMMIT, for one).  The thread of the connection.
 */
#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "db/db.h"

enum { PATH_BYTES = 600 }; /* SQLite's unix VFS takes 512 */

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

/* 0, or why path cannot be read and written. */
static int access_error(const char *path)
{
    sqlite3_vfs *vfs = sqlite3_vfs_find(NULL);
    int is_allowed = 0;

    errno = 0;
    (void)vfs->xAccess(vfs, path, SQLITE_ACCESS_READWRITE, &is_allowed);
    return is_allowed ? 0 : errno;
}

/* After a refusal SQLite tries again read-only, so its errno may be of the
 * second attempt.  Look for the file that is refused, or for a missing one that
 * the directory refuses.  1: found. */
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

/* A file keeps its last errno for ever, so it counts only if it is errnum. */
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
    if (code == SQLITE_FULL) { /* also by max_page_count */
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
