/* SPDX-License-Identifier: MIT */
/* See secret_file.h. */
#include "ini/secret_file.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>

/* Returns 1 if a folder above the resolved `path` has none of the bits `search`. */
static int is_in_closed_folder(const char *path, mode_t search)
{
    char *folder = realpath(path, NULL);
    struct stat info;
    int is_closed = 0;

    if (folder == NULL)
        return 0;
    for (char *end = strrchr(folder, '/'); end != folder && !is_closed;
         end = strrchr(folder, '/')) {
        *end = '\0';
        is_closed = stat(folder, &info) == 0 && (info.st_mode & search) == 0;
    }
    free(folder);
    return is_closed;
}

/* The root file system does not count, because the maker of an image can set its
 * modes, and because systemd makes it read-only for a single service.  The files of an
 * overlay can have their layers' device numbers, so its id is compared too. */
static int is_on_read_only_mount(const char *path, const struct stat *info)
{
    struct statvfs mount;
    struct stat root;
    struct statfs own_fs;
    struct statfs root_fs;

    if (statvfs(path, &mount) != 0 || (mount.f_flag & ST_RDONLY) == 0 ||
        stat("/", &root) != 0 || root.st_dev == info->st_dev ||
        statfs(path, &own_fs) != 0 || statfs("/", &root_fs) != 0)
        return 0;
    return own_fs.f_type != root_fs.f_type ||
           memcmp(&own_fs.f_fsid, &root_fs.f_fsid, sizeof(own_fs.f_fsid)) != 0;
}

enum exposure secret_file_exposure(
    const char *path, const struct stat *info, mode_t forbidden)
{
    mode_t search = forbidden & S_IRWXG ? S_IXGRP | S_IXOTH : S_IXOTH;

    assert((forbidden & S_IRWXU) == 0);
    if ((info->st_mode & forbidden) == 0)
        return EXPOSURE_NONE;
    /* A second hard link may be in an open folder. */
    if (info->st_nlink == 1 && is_in_closed_folder(path, search))
        return EXPOSURE_NONE;
    return is_on_read_only_mount(path, info) ? EXPOSURE_FIXED : EXPOSURE_OPEN;
}
