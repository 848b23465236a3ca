/* SPDX-License-Identifier: MIT */
/*
 * Writes a small file, either in place or atomically, by renaming a new file over
 * the old one.  There is no fsync.  Each file that is written this way is either
 * worthless after a reboot, or harmless to lose.
 *
 * Any thread may call these functions.  Of two concurrent calls, the later rename wins.
 */
#include <assert.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "linux_port.h"

#define FILE_MODE (S_IRUSR | S_IWUSR | S_IRGRP | S_IROTH)

/* The static functions here return 0 or an errno. */

/* Creates a temporary file in the same directory as `path`, and stores the new
 * file's name in `name`. */
static int open_new(const char *path, char name[PATH_MAX], int *fd_out)
{
    int len = snprintf(name, PATH_MAX, "%s.XXXXXX", path);

    if (len < 0 || len >= PATH_MAX)
        return ENAMETOOLONG;
    *fd_out = mkostemp(name, O_CLOEXEC);
    return *fd_out >= 0 ? 0 : errno;
}

static int write_all(int fd, const char *at, size_t len)
{
    while (len > 0) {
        ssize_t put = write(fd, at, len);

        if (put < 0 && errno == EINTR)
            continue;
        if (put < 0)
            return errno;
        at += put;
        len -= (size_t)put;
    }
    return 0;
}

/* Writes the new file `fd` and closes it.  If a file exists at `path`, copies
 * the owner and mode from that file to `fd`. */
static int fill(int fd, const char *path, const void *buf, size_t len)
{
    assert(fd >= 0);
    struct stat old;
    int cause = write_all(fd, buf, len);

    if (cause == 0 && fchmod(fd, FILE_MODE) != 0)
        cause = errno;
    if (cause == 0 && lstat(path, &old) == 0 && S_ISREG(old.st_mode))
        postbag__linux_copy_access(fd, &old);
    if (close(fd) != 0 && cause == 0)
        cause = errno;
    return cause;
}

int postbag__linux_replace_file(
    void *ctx, const char *path, const void *buf, size_t len)
{
    char name[PATH_MAX];
    int fd = -1;
    int cause = open_new(path, name, &fd);

    (void)ctx;
    if (cause == ENOENT) {
        cause = postbag__linux_make_parent(path, NULL);
        if (cause == 0)
            cause = open_new(path, name, &fd);
    }
    if (cause != 0)
        return postbag__linux_error(cause);
    cause = fill(fd, path, buf, len);
    if (cause == 0 && rename(name, path) != 0)
        cause = errno;
    if (cause == 0)
        return POSTBAG_OK;
    /* If this fails too, only a small temporary file is left behind. */
    (void)unlink(name);
    return postbag__linux_error(cause);
}

static int overwrite(int fd, const void *buf, size_t len)
{
    struct stat now;

    if (fstat(fd, &now) != 0)
        return errno;
    /* A second name may belong to a backup, or to another user's file. */
    if (!S_ISREG(now.st_mode) || now.st_nlink != 1 || now.st_size != (off_t)len)
        return EINVAL;
    return write_all(fd, buf, len);
}

int postbag__linux_overwrite_file(
    void *ctx, const char *path, const void *buf, size_t len)
{
    int fd =
        open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);

    (void)ctx;
    if (fd < 0)
        return postbag__linux_error(errno);
    int cause = overwrite(fd, buf, len);
    if (close(fd) != 0 && cause == 0)
        cause = errno;
    return cause == 0 ? POSTBAG_OK : postbag__linux_error(cause);
}
