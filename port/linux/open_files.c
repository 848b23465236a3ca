/* SPDX-License-Identifier: MIT */
/* See open_files.h. */
#include "open_files.h"

#include <assert.h>
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Does the same as fstat, but avoids a false report from ThreadSanitizer.  That
 * tool reports fstat as a race if another thread has just opened the descriptor.
 * There is no race: we found the descriptor in /proc, so it was already open. */
static int stat_borrowed(int fd, struct stat *info)
{
    return fstatat(fd, "", info, AT_EMPTY_PATH);
}

struct descriptor postbag__linux_descriptor(int fd)
{
    struct stat info;

    return stat_borrowed(fd, &info) == 0
               ? (struct descriptor){fd, info.st_dev, info.st_ino}
               : (struct descriptor){.fd = -1};
}

long postbag__linux_links(const struct descriptor *d)
{
    struct stat info;

    return stat_borrowed(d->fd, &info) == 0 && info.st_dev == d->device &&
                   info.st_ino == d->inode
               ? (long)info.st_nlink
               : -1;
}

static void read_link(int folder, const char *link, char out[NAME_BYTES])
{
    assert(folder >= 0 || folder == AT_FDCWD);
    ssize_t len = readlinkat(folder, link, out, NAME_BYTES - 1);

    out[len < 0 ? 0 : len] = '\0';
}

void postbag__linux_name_of(int fd, char out[NAME_BYTES])
{
    char link[48];

    (void)snprintf(link, sizeof(link), "/proc/thread-self/fd/%d", fd);
    read_link(AT_FDCWD, link, out);
}

static struct descriptor *by_suffix(
    struct open_files *f, const char *suffix, int is_lock_fd)
{
    if (suffix[0] == '\0')
        return is_lock_fd ? &f->db_lock_fd : &f->db;
    if (strcmp(suffix, "-shm") == 0)
        return is_lock_fd ? &f->shm_lock_fd : &f->shm;
    if (strcmp(suffix, "-wal") == 0)
        return &f->wal;
    return strcmp(suffix, "-shm (deleted)") == 0 ||
                   strcmp(suffix, "-wal (deleted)") == 0
               ? &f->deleted
               : NULL;
}

/* Records `fd`, whose file has the database's name and then `suffix`, if it looks
 * like a descriptor of SQLite or a lock descriptor: open for reading and writing, and
 * with close-on-exec. */
static void consider(struct open_files *f, const char *suffix, int fd)
{
    int flags = fcntl(fd, F_GETFL);
    struct descriptor *d = by_suffix(f, suffix, (flags & LOCK_FD_FLAG) != 0);

    if (d == NULL || (flags & O_ACCMODE) != O_RDWR ||
        fcntl(fd, F_GETFD) != FD_CLOEXEC)
        return;
    f->shm_count += d == &f->shm;
    if (d->fd < 0)
        *d = postbag__linux_descriptor(fd);
}

struct open_files postbag__linux_open_files(const char *real)
{
    const struct descriptor none = {.fd = -1};
    struct open_files f = {none, none, none, none, none, none, 0};
    DIR *folder = real == NULL ? NULL : opendir("/proc/thread-self/fd");
    const struct dirent *entry;
    int is_replaced = 0;

    if (folder == NULL)
        return f;
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has the stream */
    while ((entry = readdir(folder)) != NULL) {
        char name[NAME_BYTES];

        read_link(dirfd(folder), entry->d_name, name);
        if (strncmp(name, real, strlen(real)) != 0)
            continue;
        const char *suffix = name + strlen(real);
        is_replaced |= strcmp(suffix, " (deleted)") == 0;
        consider(&f, suffix, (int)strtol(entry->d_name, NULL, 10));
    }
    (void)closedir(folder);
    if (is_replaced)
        f.shm_count = 0;
    return f;
}
