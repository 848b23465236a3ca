/* SPDX-License-Identifier: MIT */
/*
 * Turns copy-on-write off for SQLite's -shm file on btrfs, so that a full disk
 * cannot kill the process.
 *
 * The file is mapped into memory.  With copy-on-write, a page that has been written
 * to disk needs new disk space for its next change.  If the disk is full, that
 * change raises SIGBUS.
 *
 * Copy-on-write can be turned off only while the file is empty.  Any thread may
 * call this code.
 */
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "linux_port.h"

#define BTRFS 0x9123683Eu

/* Empties the -shm file and turns copy-on-write off for it.  Emptying is safe,
 * because SQLite's first connection discards the content anyway.
 *
 * The ioctls go through syscall(), because musl's ioctl() takes the request as an
 * int, and FS_IOC_GETFLAGS and FS_IOC_SETFLAGS can overflow an int. */
static void set_no_cow(int fd)
{
    int flags = 0;

    if (syscall(SYS_ioctl, fd, FS_IOC_GETFLAGS, &flags) != 0 ||
        (flags & FS_NOCOW_FL) != 0 || ftruncate(fd, 0) != 0)
        return;
    /* Clear the compression flags, which btrfs refuses together with NOCOW. */
    flags = (flags | FS_NOCOW_FL) & ~(FS_COMPR_FL | FS_NOCOMP_FL);
    (void)syscall(SYS_ioctl, fd, FS_IOC_SETFLAGS, &flags);
}

void postbag__linux_prepare_shm(void *ctx, const char *path, int is_unused)
{
    char name[PATH_MAX];
    struct statfs fs;
    struct stat database;
    struct stat shm;
    int fd;

    (void)ctx;
    if (statfs(path, &fs) != 0 ||
        ((uint32_t)fs.f_type != BTRFS && (uint32_t)fs.f_type != OVERLAY) ||
        stat(path, &database) != 0 ||
        snprintf(name, sizeof(name), "%s-shm", path) >= PATH_MAX)
        return;
    fd = open(name,
        O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC |
            (is_unused ? 0 : O_EXCL),
        database.st_mode & 0666);
    if (fd < 0)
        return;
    /* Skip a file with several hard links.  An attacker could have linked `name` to
     * another file, so that a process running as root would truncate that other
     * file. */
    if (fstat(fd, &shm) == 0 && S_ISREG(shm.st_mode) && shm.st_nlink == 1) {
        if (shm.st_size == 0)
            postbag__linux_copy_access(fd, &database);
        set_no_cow(fd);
    }
    (void)close(fd);
}
