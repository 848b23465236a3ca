/* SPDX-License-Identifier: MIT */
/* The spare file, DATABASE-reserved-space, reserves disk space that can be freed
 * when the disk is full.  Its blocks are allocated but never written, so it does
 * not wear the flash.  Any thread may resize it. */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "linux_port.h"

/* Returns 1 for a regular file with a single hard link.  A file with more links is
 * unsafe.  An attacker could have linked our file name to another file, so that a
 * process running as root would truncate that other file. */
static int is_plain_file(const struct stat *s)
{
    return S_ISREG(s->st_mode) && s->st_nlink == 1;
}

static void resize(const char *name, const char *database, off_t bytes)
{
    int fd =
        open(name, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC,
            S_IRUSR | S_IWUSR);
    struct stat s;

    if (fd < 0)
        return;
    if (fstat(fd, &s) == 0 && is_plain_file(&s)) {
        if (bytes > s.st_size && fallocate(fd, 0, 0, bytes) != 0)
            bytes = s.st_size;
        if (ftruncate(fd, bytes) == 0 && stat(database, &s) == 0)
            postbag__linux_copy_access(fd, &s);
    }
    (void)close(fd);
}

int64_t postbag__linux_resize_spare(void *ctx, const char *path, int64_t bytes)
{
    char name[PATH_MAX];
    struct stat s;

    (void)ctx;
    if (snprintf(name, sizeof(name), "%s-reserved-space", path) >= PATH_MAX)
        return 0;
    if (bytes == 0)
        (void)unlink(name);
    else if (bytes > 0)
        resize(name, path, (off_t)bytes);
    return lstat(name, &s) == 0 && is_plain_file(&s) ? s.st_size : 0;
}
