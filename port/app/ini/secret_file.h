/* SPDX-License-Identifier: MIT */
/* Judges whether other users can get at a file that holds a secret. */
#ifndef POSTBAG_INI_SECRET_FILE_H
#define POSTBAG_INI_SECRET_FILE_H

#include <sys/stat.h>

#include "ini/names.h"

enum exposure {
    /* The file's mode, or a folder above it, keeps the others out. */
    EXPOSURE_NONE,
    /* The mode lets them in, but cannot be changed: the file is on a read-only mount
     * other than the root file system, as a container's secrets are. */
    EXPOSURE_FIXED,
    EXPOSURE_OPEN
};

/* Judges the file to which `path` resolves, and whose status is `info`.  `forbidden`
 * has the mode bits that it should lack, from S_IRWXG and S_IRWXO. */
enum exposure secret_file_exposure(
    const char *path, const struct stat *info, mode_t forbidden);

#endif
