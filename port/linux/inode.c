/* SPDX-License-Identifier: MIT */
/*
 * Reads a file's inode number and size, without asking for its timestamps.  Any
 * thread may call these functions.
 *
 * A plain stat would read the timestamps.  Since Linux 6.13, that makes the next
 * write to the file update them in the inode.  For the WAL, this can cost one more
 * device write in each commit.
 *
 * The file is not opened, because closing a descriptor would drop SQLite's locks.
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "linux_port.h"

/* The kernel's struct statx, which older C libraries do not declare. */
struct inode {
    uint32_t mask;
    uint32_t before[7];
    uint64_t number, size;
    uint64_t after[26];
};

_Static_assert(sizeof(struct inode) == 256, "the size of struct statx");

/* STATX_INO and STATX_SIZE */
enum { INODE_NUMBER = 0x100, INODE_SIZE = 0x200 };

/* Reads the `wanted` field with statx, and falls back to stat on any failure.  An
 * error from statx does not prove that the file is missing, because an old kernel
 * or a seccomp filter may refuse statx with any error code. */
static int read_inode(const char *path, unsigned wanted, struct inode *out)
{
    struct stat info;

#ifdef SYS_statx
    if (syscall(SYS_statx, AT_FDCWD, path, 0, wanted, out) == 0 &&
        (out->mask & wanted) != 0)
        return POSTBAG_OK;
#else
    (void)wanted;
#endif
    if (stat(path, &info) != 0)
        return errno == ENOENT ? POSTBAG_ENOTFOUND
                               : postbag__linux_error(errno);
    out->number = (uint64_t)info.st_ino;
    out->size = (uint64_t)info.st_size;
    return POSTBAG_OK;
}

int postbag__linux_file_id(void *ctx, const char *path, uint64_t *out)
{
    struct inode inode = {0};
    int err = read_inode(path, INODE_NUMBER, &inode);

    (void)ctx;
    if (err == POSTBAG_OK)
        *out = inode.number;
    return err;
}

int postbag__linux_file_size(void *ctx, const char *path, int64_t *out)
{
    struct inode inode = {0};
    int err = read_inode(path, INODE_SIZE, &inode);

    (void)ctx;
    if (err == POSTBAG_OK)
        *out = (int64_t)inode.size;
    return err;
}
