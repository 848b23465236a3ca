/* SPDX-License-Identifier: MIT */
/* Finds the type and the free space of the file system that holds a path.  Any
 * thread may call these functions. */
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "linux_port.h"

/* The kernel's limit for a chain of symbolic links. */
#define MAX_LINKS 40

static const uint32_t network_magic[] = {
    0x00006969, /* NFS */
    0x0000517B, /* SMB */
    0xFF534D42, /* CIFS */
    0xFE534D42, /* SMB 2 and 3 */
    0x01021997, /* 9p */
    0x73757245, /* Coda */
    0x5346414F, /* OpenAFS */
    0x6B414653, /* kAFS */
    0x00C36400, /* Ceph */
};

static const uint32_t copy_on_write_magic[] = {
    0x000072B6, /* JFFS2 */
    0x24051905, /* UBIFS */
    0x5941FF53, /* YAFFS */
    0xF2F52010, /* f2fs */
    0x9123683E, /* btrfs */
    0x00003434, /* NILFS2 */
    0x2FC12FC1, /* ZFS */
    0xCA451A4E, /* bcachefs */
};

/* Calls statfs, and retries after EINTR.  Returns 0 or an errno. */
static int stat_fs(const char *path, struct statfs *fs)
{
    while (statfs(path, fs) != 0)
        if (errno != EINTR)
            return errno;
    return 0;
}

/* Copies the folder part of `path` to `folder`.  Returns 0 if it is too long. */
static int get_folder(const char *path, char folder[PATH_MAX])
{
    const char *slash = strrchr(path, '/');
    int len = slash == NULL ? 0 : (int)(slash - path) + 1;
    int put = slash == NULL ? snprintf(folder, PATH_MAX, ".")
                            : snprintf(folder, PATH_MAX, "%.*s", len, path);

    return put >= 0 && put < PATH_MAX;
}

/* Calls statfs on the folder that contains `path`, so the file itself need not
 * exist.  Returns 0 or an errno. */
static int stat_folder_fs(const char *path, struct statfs *fs)
{
    char folder[PATH_MAX];

    return get_folder(path, folder) ? stat_fs(folder, fs) : ENAMETOOLONG;
}

/* Returns the id of the mount that `path` is on.  Returns 0 if the id is unknown,
 * for example because /proc is missing.  The file is opened with O_PATH, because
 * closing an ordinary descriptor would drop SQLite's locks on the file. */
static long mount_id(const char *path)
{
    char name[48];
    char info[128] = {0};
    size_t len;
    const char *id = NULL;
    int fd = open(path, O_PATH | O_CLOEXEC);

    if (fd < 0)
        return 0;
    (void)snprintf(name, sizeof(name), "/proc/self/fdinfo/%d", fd);
    if (postbag__linux_read_file(NULL, name, info, sizeof(info) - 1, &len) ==
        POSTBAG_OK)
        id = strstr(info, "mnt_id:");
    (void)close(fd);
    return id == NULL ? 0 : strtol(id + strlen("mnt_id:"), NULL, 10);
}

/* Returns 1 if the database file is bind-mounted without its folder.  SQLite would
 * then create -wal and -shm files beside the mount point, separate from those
 * beside the original file.  Using both sets corrupts the database. */
static int is_mounted_alone(const char *path)
{
    char folder[PATH_MAX];
    struct stat info;
    long own;
    long of_folder;

    if (stat(path, &info) != 0 || !S_ISREG(info.st_mode) ||
        !get_folder(path, folder))
        return 0;
    own = mount_id(path);
    of_folder = mount_id(folder);
    return own != 0 && of_folder != 0 && own != of_folder;
}

/* Returns POSTBAG_ESTORAGE if `fs` is a network file system.  `cause` is the errno
 * from reading `fs`, or 0. */
static int check_local(int cause, const struct statfs *fs)
{
    if (cause != 0)
        return postbag__linux_error(cause);
    for (size_t i = 0; i < sizeof(network_magic) / sizeof(network_magic[0]);
         i++)
        if ((uint32_t)fs->f_type == network_magic[i])
            return POSTBAG_ESTORAGE;
    return POSTBAG_OK;
}

/* If `path` is a symbolic link, replaces it by the link's target and returns 1.
 * Returns 0 if `path` is not a link.  Returns a negative error code on failure. */
static int follow(char path[PATH_MAX])
{
    char target[PATH_MAX];
    char joined[PATH_MAX];
    const char *slash = strrchr(path, '/');
    int folder_len = slash == NULL ? 0 : (int)(slash - path) + 1;
    ssize_t got = readlink(path, target, sizeof(target) - 1);
    int len;

    if (got < 0)
        return errno == EINVAL || errno == ENOENT ? 0
                                                  : postbag__linux_error(errno);
    target[got] = '\0';
    if (target[0] == '/')
        folder_len = 0;
    len = snprintf(joined, sizeof(joined), "%.*s%s", folder_len, path, target);
    if (len < 0 || (size_t)len >= sizeof(joined))
        return postbag__linux_error(ENAMETOOLONG);
    memcpy(path, joined, (size_t)len + 1);
    return 1;
}

/* Refuses a database on a network file system, which lacks the shared mapping and
 * reliable locks that SQLite's WAL needs.  FUSE is allowed, because the storage
 * behind it is unknown and often local. */
int postbag__linux_storage_check(void *ctx, const char *path)
{
    char real[PATH_MAX];
    struct statfs fs = {0};
    int links = 0;
    int err;

    (void)ctx;
    if (strlen(path) >= sizeof(real))
        return postbag__linux_error(ENAMETOOLONG);
    memcpy(real, path, strlen(path) + 1);
    do {
        err = follow(real);
    } while (err == 1 && ++links < MAX_LINKS);
    if (err != 0)
        return err < 0 ? err : postbag__linux_error(ELOOP);
    if (is_mounted_alone(real))
        return POSTBAG_ESTATE;
    return check_local(stat_folder_fs(real, &fs), &fs);
}

int postbag__linux_room(void *ctx, const char *path, struct postbag_room *out)
{
    struct statfs fs;
    int cause = stat_fs(path, &fs);

    (void)ctx;
    if (cause == ENOENT)
        cause = stat_folder_fs(path, &fs);
    if (cause != 0)
        return postbag__linux_error(cause);
    /* Unlike f_bfree, f_bavail excludes the blocks that are reserved for root or
     * for ext4's own use. */
    out->free_bytes = (int64_t)fs.f_bavail * (int64_t)fs.f_frsize;
    out->size_bytes = (int64_t)fs.f_blocks * (int64_t)fs.f_frsize;
    out->free_files = fs.f_files == 0 ? -1 : (int64_t)fs.f_ffree;
    out->is_in_ram = postbag__linux_is_in_ram(&fs);
    /* A file system in RAM that reports no size is limited only by the RAM. */
    if (out->is_in_ram && fs.f_blocks == 0)
        out->free_bytes = out->size_bytes = postbag__linux_ram_bytes();
    return POSTBAG_OK;
}

/* Returns 1 if the file system is copy-on-write, so that it never overwrites data
 * in place.
 *
 * An overlay file system hides the type of its upper layer, but reports that
 * layer's inode count.  JFFS2, UBIFS and btrfs report a count of 0.  So an overlay
 * with that count is taken to be copy-on-write. */
int postbag__linux_is_copy_on_write(void *ctx, const char *path)
{
    struct statfs fs;

    (void)ctx;
    if (stat_fs(path, &fs) != 0)
        return 0;
    for (size_t i = 0;
         i < sizeof(copy_on_write_magic) / sizeof(copy_on_write_magic[0]); i++)
        if ((uint32_t)fs.f_type == copy_on_write_magic[i])
            return 1;
    return (uint32_t)fs.f_type == OVERLAY && fs.f_files == 0;
}
