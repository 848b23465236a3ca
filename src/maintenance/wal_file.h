/* SPDX-License-Identifier: MIT */
/*
 * Manages the sizes of the WAL, -shm and database files.  The -shm file and the
 * database file are grown in advance, so that they have space for what is
 * written to the WAL.  The WAL file normally keeps its size, since growing it
 * again would cost writes to the file system's journal.  It is truncated only
 * after it has grown unusually large, or when space is short.
 */
#ifndef POSTBAG_SRC_MAINTENANCE_WAL_FILE_H
#define POSTBAG_SRC_MAINTENANCE_WAL_FILE_H

#include "disk/disk.h"
#include "maintenance/checkpointer.h"

struct wal_file {
    struct checkpointer *checkpointer;
    const struct disk_space *space;
    /* The size to which the WAL file is truncated after it has grown unusually
       large. */
    int64_t usual_bytes;
    int64_t shm_frames; /* frames that the -shm file can index */
    int64_t retry_us;   /* earliest time of the next truncation, or 0 */
    /* Set if disk space was short at the last check.  If a shortage begins or ends,
     * the next truncation does not wait for retry_us. */
    int was_short;
};

void postbag__wal_file_init(struct wal_file *w, struct checkpointer *c,
    const struct disk_space *space, uint32_t checkpoint_frames);

/* The next two functions return 1 if they have resized a file, 0 if not, or an
 * error. */
POSTBAG_CHECK int postbag__wal_file_grow(struct wal_file *w);
POSTBAG_CHECK int postbag__wal_file_cut(struct wal_file *w, int64_t now_us);
int64_t postbag__wal_file_deadline(const struct wal_file *w);

#endif
