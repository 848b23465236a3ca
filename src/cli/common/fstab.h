/* SPDX-License-Identifier: MIT */
/* Detects unmounted partitions.  A partition that is mounted later hides
 * whatever was created under its mount point. */
#ifndef POSTBAG_CLI_FSTAB_H
#define POSTBAG_CLI_FSTAB_H

#include <limits.h>

/* Whether the absolute `path` is on a partition that /etc/fstab lists but that
 * is not mounted.  If so, `point` receives the partition's mount point. */
int fstab_is_unmounted(const char *path, char point[PATH_MAX]);

#endif
