/* SPDX-License-Identifier: MIT */
/*
 * Simulates a board's power supply for whole programs, through LD_PRELOAD.  They must run
 * in the board's folder, whose subfolder `disk` stands for what outlasts a power cut.
 *
 * - A sync copies its file to disk/NAME.  After a cut, machines.py puts these copies back,
 *   so each file loses what was written since its last sync.
 * - While disk/off exists, the power is off, and no sync ends.
 * - The boot id comes from disk/boot.  The monotonic clock is not set back.
 */
#undef _FILE_OFFSET_BITS
#undef _TIME_BITS
#undef _FORTIFY_SOURCE
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

/* A sync takes this long, so that kills and cuts also strike inside commits. */
enum { SYNC_US = 2000 };

static void need(int condition)
{
    if (!condition)
        abort();
}

/* Reads through `fd`, because closing another descriptor would drop SQLite's locks. */
static void copy(int fd, const char *path)
{
    int to = open("disk/new", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    off_t at = 0;
    ssize_t sent;

    while ((sent = sendfile(to, fd, &at, INT_MAX / 2)) > 0)
        continue;
    need(sent == 0 && close(to) == 0);
    while (access("disk/off", F_OK) == 0)
        (void)pause();
    /* A rename over an existing file would make ext4 write this one to the real disk. */
    need(
        renameat2(AT_FDCWD, "disk/new", AT_FDCWD, path, RENAME_EXCHANGE) == 0 ||
        rename("disk/new", path) == 0);
    (void)unlink("disk/new");
}

static int sync_file(int fd)
{
    char path[PATH_MAX];
    char target[PATH_MAX] = {0};
    struct stat s;

    if (fstat(fd, &s) != 0)
        return -1;
    if (!S_ISREG(s.st_mode) || (fcntl(fd, F_GETFL) & O_ACCMODE) == O_WRONLY)
        return 0;
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    need(readlink(path, target, sizeof(target) - 1) > 0);
    (void)snprintf(path, sizeof(path), "disk%s", strrchr(target, '/'));
    (void)usleep(SYNC_US);

    /* The lock keeps an older copy from replacing a newer one. */
    int lock = open("disk", O_RDONLY | O_CLOEXEC);
    need(lock >= 0);
    while (flock(lock, LOCK_EX) != 0)
        continue;
    copy(fd, path);
    need(flock(lock, LOCK_UN) == 0);
    return close(lock);
}

EXPORTED int fsync(int fd)
{
    return sync_file(fd);
}

EXPORTED int fdatasync(int fd)
{
    return sync_file(fd);
}

static int open_file(const char *path, int flags, va_list rest)
{
    int has_mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE;

    if (strcmp(path, "/proc/sys/kernel/random/boot_id") == 0)
        path = "disk/boot";
    return openat64(AT_FDCWD, path, flags, has_mode ? va_arg(rest, int) : 0);
}

EXPORTED int open(const char *path, int flags, ...)
{
    va_list rest;

    va_start(rest, flags);
    int fd = open_file(path, flags, rest);
    va_end(rest);
    return fd;
}

EXPORTED int open64(const char *path, int flags, ...)
    __attribute__((alias("open")));
