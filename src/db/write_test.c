/* SPDX-License-Identifier: MIT */
/* See write_test.h.  Offsets are from SQLite's WAL format. */
#include "db/write_test.h"

#include <errno.h>
#include <sqlite3.h>
#include <string.h>

#include "base/error.h"
#include "db/db.h"
#include "db/write_turn.h"

/* Tests write access by opening a file for writing.  Checking the permissions is
 * not enough: after a disk error, ext4 reports that writing is permitted, but
 * refuses to open a file for writing.
 *
 * The test uses Postbag's lock file, `lock_path`.  It must not use one of SQLite's
 * files, because closing that file would drop SQLite's locks. */
int postbag__test_access(
    struct db *db, const struct postbag_port *port, const char *lock_path)
{
    struct postbag_lock *lock = NULL;
    int err;

    errno = 0;
    err = port->lock_file(port->ctx, lock_path, &lock);
    if (err == POSTBAG_OK)
        port->unlock_file(port->ctx, lock);
    else if (err == POSTBAG_EIO && (errno == EROFS || errno == EIO))
        return postbag__fail_file(&db->fault, err,
            "the database cannot be written", postbag__db_path(db), errno);
    return postbag__db_check_access(db);
}

uint32_t postbag__uncommitted_frame(struct db *db)
{
    const volatile uint32_t *index = postbag__db_wal_index(db);
    sqlite3_file *wal = postbag__db_wal(db);
    unsigned char header[32];
    unsigned char frame[24];
    uint32_t checksum;
    int64_t at;

    if (wal == NULL || index == NULL ||
        wal->pMethods->xRead(wal, header, sizeof(header), 0) != SQLITE_OK)
        return 0;
    at = (header[9] << 16 | header[10] << 8) + (int64_t)sizeof(frame);
    at = at * index[INDEX_MAX_FRAME] + (int64_t)sizeof(header);
    /* A frame whose salts differ from the header's is left from an older WAL. */
    if (wal->pMethods->xRead(wal, frame, sizeof(frame), at) != SQLITE_OK ||
        memcmp(frame + 8, header + 16, 8) != 0)
        return 0;
    memcpy(&checksum, frame + 16, sizeof(checksum));
    return checksum | 1u;
}

int postbag__test_commit(struct db *db, struct shared *shared, int is_retry)
{
    int err = postbag__turn_begin(db, shared, DB_FULL, 0);

    if (err != POSTBAG_OK)
        return err;
    if (is_retry || postbag__uncommitted_frame(db) != 0)
        return postbag__turn_end(db, shared, postbag__db_touch(db));
    postbag__turn_release(db, shared);
    return POSTBAG_OK;
}
