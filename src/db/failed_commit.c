/* SPDX-License-Identifier: MIT */
/* See failed_commit.h.  Offsets are from SQLite's WAL and WAL index formats. */
#include "db/failed_commit.h"

#include <sqlite3.h>
#include <string.h>

enum { WAL_HEADER_BYTES = 32, FRAME_HEADER_BYTES = 24 };

/*
 * Invalidates a frame by zeroing its page number.  On a full disk, a copy-on-write
 * file system refuses even that write.  The WAL is then truncated at the frame
 * instead.
 */
static int erase_frame(sqlite3_file *wal, int64_t at)
{
    static const unsigned char zeros[4];

    return wal->pMethods->xWrite(wal, zeros, sizeof(zeros), at) == SQLITE_OK ||
           wal->pMethods->xTruncate(wal, at) == SQLITE_OK;
}

static int is_zero(const unsigned char field[4])
{
    return (field[0] | field[1] | field[2] | field[3]) == 0;
}

/* Returns 1 if SQLite's WAL recovery would find no commit in the WAL's tail.  The
 * first `frames` frames are committed, and the tail is everything after them.
 * Recovery stops at a frame whose page number is 0, or whose salts (random marks)
 * differ from those in the WAL header.
 *
 * With may_erase, this function erases the first commit frame in the tail.
 * Recovery then ignores the whole tail. */
static int clear_tail(sqlite3_file *wal, int64_t frames, int may_erase)
{
    unsigned char header[WAL_HEADER_BYTES];
    unsigned char frame[FRAME_HEADER_BYTES];
    int rc = wal->pMethods->xRead(wal, header, sizeof(header), 0);

    while (rc == SQLITE_OK) {
        int64_t page_size = header[9] << 16 | header[10] << 8;
        int64_t at =
            WAL_HEADER_BYTES + frames++ * (FRAME_HEADER_BYTES + page_size);

        rc = wal->pMethods->xRead(wal, frame, sizeof(frame), at);
        if (rc != SQLITE_OK)
            break;
        if (page_size == 0 || is_zero(frame) ||
            memcmp(frame + 8, header + 16, 8) != 0)
            return 1;
        /* Only the first commit frame is safe to erase.  If SQLite has failed to
         * restart the WAL from its beginning, the tail can hold several old
         * commits that are already checkpointed.  Suppose that we erased the
         * second of them.  Recovery would still apply the first, and so overwrite
         * pages with outdated versions. */
        if (!is_zero(frame + 4))
            return may_erase && erase_frame(wal, at);
    }
    return rc == SQLITE_IOERR_SHORT_READ;
}

int postbag__erase_failed_commit(struct db *db)
{
    sqlite3_file *wal = postbag__db_wal(db);
    const volatile uint32_t *index = postbag__db_wal_index(db);
    int is_erased;

    if (index == NULL)
        return (db->traits & DB_PADDED) == 0;
    if (clear_tail(wal, index[INDEX_MAX_FRAME], 0))
        return 1;
    /* Take the write lock before erasing.  Without it, the frames after the last
     * commit might belong to another writer's transaction. */
    if (sqlite3_exec(db->handle, "BEGIN IMMEDIATE", NULL, NULL, NULL) !=
        SQLITE_OK)
        return 0;
    is_erased = clear_tail(wal, index[INDEX_MAX_FRAME], 1) &&
                wal->pMethods->xSync(wal, SQLITE_SYNC_NORMAL) == SQLITE_OK;
    (void)sqlite3_exec(db->handle, "ROLLBACK", NULL, NULL, NULL);
    return is_erased;
}
