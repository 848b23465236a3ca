/* SPDX-License-Identifier: MIT */
/* Detects that a path is on a partition that is not mounted yet.  A file that is
 * created there would be hidden as soon as the partition is mounted.  Also reads
 * the options of a mounted file system. */
#ifndef POSTBAG_CLI_FSTAB_H
#define POSTBAG_CLI_FSTAB_H

#include <limits.h>

/* Whether the absolute `path` is on a partition that /etc/fstab lists but that
 * is not mounted.  If so, `point` receives the partition's mount point. */
int fstab_is_unmounted(const char *path, char point[PATH_MAX]);

/* Copies the options of the file system that holds `path`, such as "rw,commit=5".
 * These apply to all of its mounts.  Returns 0 if they are unknown. */
int fstab_options(const char *path, char out[PATH_MAX]);

#endif
