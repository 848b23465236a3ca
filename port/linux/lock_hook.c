/* SPDX-License-Identifier: MIT */
/*
 * Makes a second copy of SQLite in this process respect our copy's locks.
 *
 * SQLite takes POSIX locks.  Those belong to the process, so they do not keep two
 * copies apart.  This hook replaces fcntl inside our copy, and takes
 * open-file-description locks on a lock descriptor (lock_descriptors.h) instead.  They
 * conflict with every POSIX lock, and survive the closing of other descriptors.
 *
 * Only the databases that Postbag has claimed are affected.  The hook is never
 * removed, because another thread may be inside it, or another hook may call it.
 */
#include <limits.h>
#include <pthread.h>
#include <sqlite3.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "linux_port.h"
#include "loaded.h"
#include "lock_descriptors.h"

typedef int fcntl_call(int fd, int command, ...);

/* What SQLite called before, which may be somebody else's hook.  Each call needs
 * atomic_load, because GCC reads an atomic pointer plainly when it is called. */
static fcntl_call *_Atomic fcntl_next;

static pthread_once_t once = PTHREAD_ONCE_INIT;
static sqlite3_vfs *_Atomic vfs_to_hook;
static int is_installed;

/* ---- SQLite's calls ---- */

/* Returns the bits of lock_fd.held that the lock covers.  Each byte has a bit, except
 * that the database's shared range has only one. */
static unsigned bits_of(const struct lock_fd *t, const struct flock *lock)
{
    enum { BITS = SHM_IN_USE - SHM_WRITER + 1 };
    off_t first = lock->l_start - (t->is_shm ? SHM_WRITER : PENDING_BYTE);
    off_t count = lock->l_len == SHARED_BYTES ? 1 : lock->l_len;

    if (count == 0) /* the whole file */
        return ~0u;
    return first >= 0 && count > 0 && first + count <= BITS
               ? ((1u << count) - 1) << first
               : 0;
}

/* Returns 1 for a request that SQLite makes only while it has no lock at all. */
static int is_first_lock(const struct lock_fd *t, const struct flock *lock)
{
    return lock->l_type == F_RDLCK
               ? lock->l_start == PENDING_BYTE
               : lock->l_type == F_WRLCK && lock->l_start == SHARED_FIRST &&
                     t->claim->is_single;
}

static int set_lock(int fd, int command, struct lock_fd *t, struct flock *lock)
{
    unsigned bits = bits_of(t, lock);
    int is_unlock = lock->l_type == F_UNLCK;

    if (is_first_lock(t, lock))
        t->claim->uses_lock_fds = 1;
    /* A lock that began as a POSIX lock must end as one. */
    if ((t->held & bits) == 0 &&
        (is_unlock || bits == 0 || !t->claim->uses_lock_fds))
        return atomic_load(&fcntl_next)(fd, command, lock);
    lock->l_pid = 0;
    int result = atomic_load(&fcntl_next)(
        t->file.fd, command == F_SETLKW ? F_OFD_SETLKW : F_OFD_SETLK, lock);
    if (result == 0 && is_unlock)
        t->held &= ~bits;
    else if (result == 0)
        t->held |= bits;
    return result;
}

/* Returns the errno with which a request for a write lock must fail, or 0. */
static int refusal(int fd, const struct lock_fd *t, const struct flock *lock)
{
    /* A lock descriptor would grant what the kernel denies to a read-only descriptor. */
    if (!t->is_shm && (fcntl(fd, F_GETFL) & O_ACCMODE) == O_RDONLY)
        return EBADF;
    /* A checkpoint, or the last close with its lock on the database, would discard the
     * frames that a stale index lacks. */
    int may_discard =
        !t->is_shm || (lock->l_start == SHM_CHECKPOINTER && lock->l_len == 1);
    return may_discard && postbag__lock_fds_has_stale_index(t->claim) ? EAGAIN
                                                                      : 0;
}

/* Like the C library, this takes any third argument as a pointer. */
static int on_fcntl(int fd, int command, ...)
{
    va_list rest;

    va_start(rest, command);
    void *argument = va_arg(rest, void *);
    va_end(rest);
    if (command != F_SETLK && command != F_SETLKW && command != F_GETLK)
        return atomic_load(&fcntl_next)(fd, command, argument);
    struct flock *lock = argument;
    struct lock_fd *t = postbag__lock_fds_find(fd);
    /* In a forked child, SQLite believes that it has the parent's two lasting locks. */
    if (t != NULL && t->is_shm && t->claim->is_inherited &&
        atomic_exchange(&t->claim->is_inherited, 0))
        (void)postbag__linux_move_locks(t->claim->path);
    if (t != NULL && command != F_GETLK) {
        int cause = lock->l_type == F_WRLCK ? refusal(fd, t, lock) : 0;

        if (cause == 0)
            return set_lock(fd, command, t, lock);
        errno = cause;
        return -1;
    }
    if (t == NULL || !t->claim->uses_lock_fds)
        return atomic_load(&fcntl_next)(fd, command, lock);
    lock->l_pid = 0;
    return atomic_load(&fcntl_next)(t->file.fd, F_OFD_GETLK, lock);
}

/* ---- installing ---- */

/* A lock descriptor needs /proc, and a kernel or sandbox that has its kind of lock. */
static int system_has_lock_fds(void)
{
    struct flock any = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
    int fd = open("/proc/thread-self/comm", O_RDONLY | O_CLOEXEC);
    int has = fd >= 0 && fcntl(fd, F_OFD_GETLK, &any) == 0;

    if (fd >= 0)
        (void)close(fd);
    return has;
}

static int replace(sqlite3_vfs *vfs, const char *name, sqlite3_syscall_ptr call)
{
    return vfs->xSetSystemCall(vfs, name, call) == SQLITE_OK;
}

static void install(void)
{
    sqlite3_vfs *vfs = vfs_to_hook;
    close_call *close_next = (close_call *)vfs->xGetSystemCall(vfs, "close");
    open_call *open_next = (open_call *)vfs->xGetSystemCall(vfs, "open");

    fcntl_next = (fcntl_call *)vfs->xGetSystemCall(vfs, "fcntl");
    is_installed =
        open_next != NULL && fcntl_next != NULL && close_next != NULL &&
        postbag__lock_fds_start(open_next, close_next) &&
        replace(vfs, "open", (sqlite3_syscall_ptr)postbag__lock_fds_open) &&
        replace(vfs, "close", (sqlite3_syscall_ptr)postbag__lock_fds_close) &&
        replace(vfs, "fcntl", (sqlite3_syscall_ptr)on_fcntl);
}

int postbag__linux_claim_locks(void *ctx, sqlite3_vfs *vfs, const char *path)
{
    (void)ctx;
    if (vfs->iVersion < 3 || vfs->xGetSystemCall == NULL ||
        vfs->xSetSystemCall == NULL || !system_has_lock_fds())
        return POSTBAG_OK;
    if (atomic_exchange(&vfs_to_hook, vfs) == NULL)
        stay_loaded((uintptr_t)&once);
    if (pthread_once(&once, install) != 0 || !is_installed)
        return POSTBAG_OK;
    char real[PATH_MAX];
    if (realpath(path, real) == NULL)
        return errno == ENOMEM ? POSTBAG_ENOMEM : POSTBAG_OK;
    struct claim *c = postbag__lock_fds_claim(real);
    if (c == NULL)
        return POSTBAG_ENOMEM;
    c->is_single = strcmp(vfs->zName, "unix-excl") == 0;
    return POSTBAG_OK;
}

/* ---- locks from before the claim ---- */

static struct flock range_of(short type, off_t start, off_t len)
{
    return (struct flock){
        .l_type = type, .l_whence = SEEK_SET, .l_start = start, .l_len = len};
}

static int take(struct lock_fd *t, short type, off_t start, off_t len)
{
    struct flock lock = range_of(type, start, len);

    return set_lock(t->file.fd, F_SETLK, t, &lock) == 0;
}

static void drop_posix_lock(const struct lock_fd *t, off_t start, off_t len)
{
    struct flock lock = range_of(F_UNLCK, start, len);

    (void)fcntl_next(t->file.fd, F_SETLK, &lock);
}

/* A second copy shares the POSIX lock, and must keep it. */
static int move_read_lock(struct lock_fd *t, off_t start, off_t len)
{
    if (!take(t, F_RDLCK, start, len))
        return 0;
    if (!t->claim->has_second_copy)
        drop_posix_lock(t, start, len);
    return 1;
}

/* Every SQLite needs the whole range, so none gets in while one byte stays locked. */
static int move_write_lock(struct lock_fd *db)
{
    struct flock first = range_of(F_WRLCK, SHARED_FIRST, 1);

    drop_posix_lock(db, SHARED_FIRST, 1);
    if (fcntl(db->file.fd, F_OFD_SETLK, &first) != 0)
        return 0;
    drop_posix_lock(db, SHARED_FIRST, SHARED_BYTES);
    return take(db, F_WRLCK, SHARED_FIRST, SHARED_BYTES);
}

/* Moves the two locks that a connection in WAL mode holds while it is open.  The
 * other locks end with their transactions. */
static int move_locks(struct lock_fd *db, struct lock_fd *shm)
{
    struct flock writer = range_of(F_RDLCK, SHARED_FIRST, SHARED_BYTES);
    int is_exclusive = fcntl(db->file.fd, F_OFD_GETLK, &writer) == 0 &&
                       writer.l_type == F_WRLCK && writer.l_pid == getpid();

    if (!is_exclusive && shm == NULL)
        return POSTBAG_OK;
    db->claim->uses_lock_fds = 1;
    if ((is_exclusive ? move_write_lock(db)
                      : move_read_lock(db, SHARED_FIRST, SHARED_BYTES)) &&
        (shm == NULL || move_read_lock(shm, SHM_IN_USE, 1)))
        return POSTBAG_OK;
    db->claim->uses_lock_fds = 0;
    return POSTBAG_ESTORAGE;
}

int postbag__linux_move_locks(const char *real)
{
    return postbag__lock_fds_hand_over(real, move_locks);
}
