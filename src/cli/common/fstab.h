/* SPDX-License-Identifier: MIT */
/* Detects unmounted partitions.  A partition that is mounted later hides
 * whatever was created under its mount point. */
#ifndef POSTBAG_CLI_FSTAB_H
#define POSTBAG_CLI_FSTAB_H

#include <limits.h>

/* Is this absolute path on a partition that /etc/fstab lists, but that is not
 * mounted?  Then `point` is its mount point. */
int fstab_is_unmounted(const char *path, char point[PATH_MAX]);

#endif
