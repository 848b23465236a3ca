/* SPDX-License-Identifier: MIT */
/*
 * Locks on Postbag's own lock files.  Any thread may call these functions.
 *
 * These are open-file-description locks, which belong to a descriptor and not
 * to a process.  This has three effects:
 * - Two holders in one process exclude each other.
 * - Closing another descriptor of the same file does not release the lock.
 * - The kernel releases the lock only when all copies of the descriptor are
 *   closed.  A child that was forked without exec keeps a copy until it exits.
 *
 * Unlocking does not delete the file.  If it did, one process could lock the
 * deleted file while another locks a new file of the same name.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "linux_port.h"

struct postbag_lock {
    int fd;
};

/* Locks or unlocks the file without waiting.  Returns 0 or an errno. */
static int set_lock(int fd, short type)
{
    /* a start and length of 0 mean the whole file */
    struct flock range = {.l_type = type, .l_whence = SEEK_SET};

    return fcntl(fd, F_OFD_SETLK, &range) == 0 ? 0 : errno;
}

int postbag__linux_lock_file(
    void *ctx, const char *path, struct postbag_lock **out)
{
    struct postbag_lock *l = malloc(sizeof(*l));
    int err;
    int cause;

    (void)ctx;
    if (l == NULL)
        return POSTBAG_ENOMEM;
    l->fd = open(
        path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR);
    if (l->fd < 0) {
        err = postbag__linux_error(errno);
        goto out;
    }
    cause = set_lock(l->fd, F_WRLCK);
    if (cause == 0) {
        *out = l;
        return POSTBAG_OK;
    }
    err = cause == EAGAIN || cause == EACCES ? POSTBAG_EBUSY
                                             : postbag__linux_error(cause);
    (void)close(l->fd);
out:
    free(l);
    return err;
}

void postbag__linux_unlock_file(void *ctx, struct postbag_lock *l)
{
    (void)ctx;
    if (l == NULL)
        return;
    /* Unlock explicitly.  After close() alone, a forked child's copy of the
     * descriptor would keep the lock. */
    (void)set_lock(l->fd, F_UNLCK);
    (void)close(l->fd);
    free(l);
}
