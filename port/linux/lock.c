/* SPDX-License-Identifier: MIT */
/*
 * Locks on Postbag's own lock files.  Any thread may call these functions.
 *
 * These are open-file-description locks, which belong to one descriptor.  So
 * two holders in one process exclude each other, and closing another descriptor
 * of the file does not drop them.  The kernel releases them with the last copy
 * of the descriptor.  A child that was forked without exec keeps a copy while
 * it lives.
 *
 * The file is not deleted on unlock.  Otherwise one process could hold the lock
 * of the old file, and another that of a new one.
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
