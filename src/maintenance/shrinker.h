/* SPDX-License-Identifier: MIT */
/* Gives free pages back to the file system after a drain, if the database has
 * incremental auto-vacuum.  A prepared file keeps its size, and so does one whose
 * free pages are the only room. */
#ifndef POSTBAG_SRC_MAINTENANCE_SHRINKER_H
#define POSTBAG_SRC_MAINTENANCE_SHRINKER_H

#include "maintenance/disk_space.h"

/* Start with all zeros. */
struct shrinker {
    int is_running;
    int64_t next_us;
};

/* Returns 1 when it has finished, so that a checkpoint can cut the file; else 0
 * or an error. */
POSTBAG_CHECK int postbag__shrinker_step(
    struct shrinker *s, const struct disk_space *space, int64_t now_us);

#endif
