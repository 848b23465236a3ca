/* SPDX-License-Identifier: MIT */
/*
 * A guard keeps other processes from deleting a WAL that this process uses.
 *
 * SQLite holds two POSIX locks to show that the database is in use: one on the
 * database file, and one on the -shm file.  But a process loses its POSIX locks on
 * a file when it closes any descriptor of that file.  The next process to open the
 * database then assumes that it is the only user, resets the -shm file and deletes
 * the WAL.
 *
 * A guard prevents that by taking the same two locks a second time, as
 * open-file-description locks.  These survive the closing of other descriptors.
 *
 * A guard borrows SQLite's descriptors.  If it opened its own, closing them would
 * drop SQLite's locks.  SQLite keeps its descriptors open while a connection is in
 * WAL mode.
 */
#include <dirent.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "linux_port.h"

/* The bytes that SQLite locks, in the database and in the -shm file. */
enum {
    SHARED_FIRST = 0x40000002,
    SHARED_BYTES = 510,
    SHM_WRITER = 120,
    SHM_IN_USE = 128
};

struct descriptor {
    int fd; /* -1 if the file is not open */
    dev_t device;
    ino_t inode;
};

struct postbag_guard {
    struct descriptor db;
    /* The -shm file.  shm.fd is -1 if SQLite locks the database exclusively, and so
     * uses no -shm file. */
    struct descriptor shm;
    /* The offset of the byte that this guard locks in the database file.  It lies
     * in the range that SQLite uses for shared locks.
     *
     * All guards of a process use the same descriptor.  If two guards lock the same
     * byte, either one can unlock it for both.  So each guard tries to pick a
     * different byte.  In case two still pick the same one,
     * postbag__linux_guard_check locks the byte again at every call. */
    off_t byte;
    pid_t process;
    /* The value of freed_guards when this guard last locked the -shm file. */
    unsigned freed;
};

/* Counts the guards that were freed, starting at 1.  Freeing a guard can release
 * the -shm lock that all guards share.  So the other guards take that lock again
 * whenever this number has changed. */
static atomic_uint freed_guards = 1;

/* This process's open descriptors for the files of one database. */
struct open_files {
    struct descriptor db, shm, wal, deleted;
    /* One copy of SQLite opens the -shm file once, for all its connections.  It opens
     * it again only for another database file that has replaced the first. */
    uint32_t shm_count;
    int has_replaced_db;
};

enum { NAME_BYTES = 1024 }; /* twice the longest path that SQLite allows */

int64_t postbag__linux_process_id(void *ctx)
{
    (void)ctx;
    return getpid();
}

/* ---- SQLite's descriptors ---- */

/* Does the same as fstat, but avoids a false report from ThreadSanitizer.  That
 * tool reports fstat as a race if another thread has just opened the descriptor.
 * There is no race: we found the descriptor in /proc, so it was already open. */
static int stat_borrowed(int fd, struct stat *info)
{
    return fstatat(fd, "", info, AT_EMPTY_PATH);
}

static struct descriptor *by_suffix(struct open_files *f, const char *suffix)
{
    if (suffix[0] == '\0')
        return &f->db;
    if (strcmp(suffix, "-shm") == 0)
        return &f->shm;
    if (strcmp(suffix, "-wal") == 0)
        return &f->wal;
    return strcmp(suffix, "-shm (deleted)") == 0 ||
                   strcmp(suffix, "-wal (deleted)") == 0
               ? &f->deleted
               : NULL;
}

/* Records `fd`, whose file has the database's name and then `suffix`, if it looks
 * like a descriptor of SQLite: open for reading and writing, and with
 * close-on-exec. */
static void consider(struct open_files *f, const char *suffix, int fd)
{
    struct descriptor *d = by_suffix(f, suffix);
    struct stat info;

    f->has_replaced_db |= strcmp(suffix, " (deleted)") == 0;
    if (d == NULL || (fcntl(fd, F_GETFL) & O_ACCMODE) != O_RDWR ||
        fcntl(fd, F_GETFD) != FD_CLOEXEC)
        return;
    f->shm_count += d == &f->shm;
    if (d->fd < 0 && stat_borrowed(fd, &info) == 0)
        *d = (struct descriptor){fd, info.st_dev, info.st_ino};
}

/* Fills each descriptor of *f that is -1.  `real` is the database's real path, or
 * NULL if that is unknown. */
static void find_open_files(const char *real, struct open_files *f)
{
    DIR *folder = real == NULL ? NULL : opendir("/proc/thread-self/fd");
    const struct dirent *entry;

    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has the stream */
    while (folder != NULL && (entry = readdir(folder)) != NULL) {
        char name[NAME_BYTES];
        ssize_t len =
            readlinkat(dirfd(folder), entry->d_name, name, sizeof(name) - 1);

        name[len < 0 ? 0 : len] = '\0';
        if (strncmp(name, real, strlen(real)) == 0)
            consider(
                f, name + strlen(real), (int)strtol(entry->d_name, NULL, 10));
    }
    if (folder != NULL)
        (void)closedir(folder);
}

/* Counts the descriptors of the -shm file.  The count is 0 if the database was moved
 * or replaced, because the guard's descriptor then has another name. */
static uint32_t count_shm(const struct postbag_guard *g)
{
    struct open_files f = {0};
    char link[48];
    char real[NAME_BYTES] = "";

    (void)snprintf(link, sizeof(link), "/proc/thread-self/fd/%d", g->db.fd);
    if (readlink(link, real, sizeof(real) - 1) > 0)
        find_open_files(real, &f);
    return f.has_replaced_db ? 0 : f.shm_count;
}

/* Returns the number of hard links to the descriptor's file, which is 0 once the
 * file is deleted.  Returns -1 if the descriptor was closed or reused. */
static long links(const struct descriptor *d)
{
    struct stat info;

    return stat_borrowed(d->fd, &info) == 0 && info.st_dev == d->device &&
                   info.st_ino == d->inode
               ? (long)info.st_nlink
               : -1;
}

/* ---- locks ---- */

/* Locks or unlocks the byte at offset `at`.  Returns 0 if another lock
 * conflicts.  Otherwise returns 1, even if the call failed for another
 * reason. */
static int set_lock(int fd, short type, off_t at)
{
    struct flock range = {
        .l_type = type, .l_whence = SEEK_SET, .l_start = at, .l_len = 1};

    return fcntl(fd, F_OFD_SETLK, &range) == 0 || errno != EAGAIN;
}

/* Returns 1 if `process` holds a POSIX write lock on the byte at offset `at`, 0 if
 * it does not, and -1 if that is unknown. */
static int has_write_lock(int fd, off_t at, pid_t process)
{
    struct flock range = {
        .l_type = F_RDLCK, .l_whence = SEEK_SET, .l_start = at, .l_len = 1};

    if (fcntl(fd, F_OFD_GETLK, &range) != 0)
        return -1;
    return range.l_type == F_WRLCK && range.l_pid == process;
}

/* Takes SQLite's WAL write lock again after this process has lost it.  Unlike the
 * guard's own locks, this is a POSIX lock, so that SQLite can release it at the end
 * of the transaction.
 *
 * Returns POSTBAG_EBUSY if another writer holds the lock or has committed
 * meanwhile.  Each commit changes *version, so a value other than `expected`
 * reveals such a commit. */
static int retake_write_lock(
    int fd, const volatile uint32_t *version, uint32_t expected)
{
    struct flock range = {.l_type = F_WRLCK,
        .l_whence = SEEK_SET,
        .l_start = SHM_WRITER,
        .l_len = 1};

    if (fcntl(fd, F_SETLK, &range) != 0)
        return POSTBAG_EBUSY;
    if (*version == expected)
        return POSTBAG_OK;
    range.l_type = F_UNLCK;
    (void)fcntl(fd, F_SETLK, &range);
    return POSTBAG_EBUSY;
}

static int keep_shm_lock(struct postbag_guard *g)
{
    unsigned freed = freed_guards;

    if (g->freed != freed && !set_lock(g->shm.fd, F_RDLCK, SHM_IN_USE))
        return 0;
    g->freed = freed;
    return 1;
}

int postbag__linux_guard_check(void *ctx, struct postbag_guard *g,
    const volatile uint32_t *version, uint32_t expected)
{
    (void)ctx;
    if (version == NULL && expected != 0)
        return count_shm(g) < expected ? POSTBAG_OK : POSTBAG_ESTATE;
    if (links(&g->db) < 0)
        return POSTBAG_ESTORAGE;
    if (g->shm.fd < 0)
        return has_write_lock(g->db.fd, SHARED_FIRST, g->process) != 0
                   ? POSTBAG_OK
                   : POSTBAG_ESTORAGE;
    if (!set_lock(g->db.fd, F_RDLCK, g->byte) || links(&g->shm) <= 0 ||
        !keep_shm_lock(g))
        return POSTBAG_ESTORAGE;
    return version != NULL &&
                   has_write_lock(g->shm.fd, SHM_WRITER, g->process) == 0
               ? retake_write_lock(g->shm.fd, version, expected)
               : POSTBAG_OK;
}

/* Releases the guard's locks and frees it. */
void postbag__linux_guard_free(void *ctx, struct postbag_guard *g)
{
    struct flock others = {.l_type = F_WRLCK,
        .l_whence = SEEK_SET,
        .l_start = SHARED_FIRST,
        .l_len = SHARED_BYTES};

    (void)ctx;
    /* All guards of the process share one lock on the -shm file, so only the last
     * guard may release it.
     *
     * To find out whether we are the last, we look at the database file, where each
     * guard locks one byte.  We unlock our own byte.  If another byte is still
     * locked, another guard may exist, so we leave the -shm file locked.  That lock
     * ends at the latest when SQLite closes the -shm file. */
    if (links(&g->db) >= 0 && set_lock(g->db.fd, F_UNLCK, g->byte) &&
        fcntl(g->db.fd, F_GETLK, &others) == 0 && others.l_type == F_UNLCK &&
        g->shm.fd >= 0 && links(&g->shm) >= 0)
        (void)set_lock(g->shm.fd, F_UNLCK, SHM_IN_USE);
    freed_guards++;
    free(g);
}

int postbag__linux_guard_new(
    void *ctx, const char *path, struct postbag_guard **out)
{
    static atomic_uint count;
    struct open_files f = {
        .db.fd = -1, .shm.fd = -1, .wal.fd = -1, .deleted.fd = -1};
    char *real = realpath(path, NULL);
    struct postbag_guard *g;
    pid_t process = getpid();
    int err;

    *out = NULL;
    find_open_files(real, &f);
    free(real);
    /* If no descriptor of the database was found, succeed without a guard.  That
     * happens if /proc is missing, or if SQLite's VFS opens no file at this
     * path. */
    if (f.db.fd < 0)
        return POSTBAG_OK;
    if (has_write_lock(f.db.fd, SHARED_FIRST, process) == 1)
        f.shm.fd = -1;
    else if (f.shm.fd < 0 || f.wal.fd < 0)
        return f.deleted.fd < 0 ? POSTBAG_OK : POSTBAG_ESTORAGE;
    g = malloc(sizeof(*g));
    if (g == NULL)
        return POSTBAG_ENOMEM;
    *g = (struct postbag_guard){f.db, f.shm,
        SHARED_FIRST + (off_t)(((unsigned)process + count++) % SHARED_BYTES),
        process, 0};
    err = postbag__linux_guard_check(ctx, g, NULL, 0);
    if (err == POSTBAG_OK)
        *out = g;
    else
        postbag__linux_guard_free(ctx, g);
    return err;
}
