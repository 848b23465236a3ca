/* SPDX-License-Identifier: MIT */
#include "db/wal.h"

#include <errno.h>
#include <limits.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "db/db_meta_keys.h"
#include "db/failed_sync.h"
#include "db/fault.h"
#include "db/file_format.h"
#include "db/guard.h"
#include "db/query.h"
#include "db/transaction.h"
#include "postbag/port.h"

/* The database file is preallocated in chunks.  postbag__db_grow_ahead uses
 * SMALL_CHUNK_BYTES if its caller asks for a specific file size, and CHUNK_BYTES
 * otherwise. */
enum { CHUNK_BYTES = DB_AHEAD_BYTES / 2, SMALL_CHUNK_BYTES = 32 * 1024 };

int postbag__db_slim(struct db *db)
{
    return postbag__exec(
        db, "PRAGMA writable_schema=RESET; PRAGMA shrink_memory");
}

static int pin_by(struct db *db, const char *query)
{
    int err = postbag__exec(db, "BEGIN");

    if (err == POSTBAG_OK)
        err = SQL_GET(db, query);
    if (err != POSTBAG_OK)
        postbag__rollback(db);
    return err;
}

int postbag__pin(struct db *db)
{
    return pin_by(db, "SELECT count(*) FROM outbox_meta");
}

int postbag__pin_slim(struct db *db)
{
    return pin_by(db, "PRAGMA main.schema_version");
}

int postbag__sync_wal(struct db *db)
{
    sqlite3_file *wal = postbag__db_wal(db);

    /* Before the connection's first read, the WAL is not open.  The connection has
     * seen no commit then, so there is nothing to sync. */
    if (wal == NULL)
        return POSTBAG_OK;
    int err =
        postbag__db_fault(db, wal->pMethods->xSync(wal, SQLITE_SYNC_NORMAL));
    if (err == POSTBAG_EIO)
        postbag__note_failed_sync(db);
    return err;
}

int postbag__checkpoint(struct db *db, int *frames_out, int *done_out)
{
    int rc = sqlite3_wal_checkpoint_v2(
        db->handle, "main", SQLITE_CHECKPOINT_PASSIVE, frames_out, done_out);

    return postbag__db_fault(db, rc);
}

int postbag__wal_truncate(struct db *db)
{
    int rc = sqlite3_wal_checkpoint_v2(
        db->handle, "main", SQLITE_CHECKPOINT_TRUNCATE, NULL, NULL);

    return postbag__db_fault(db, rc);
}

static int limit_wal(struct db *db, int64_t bytes)
{
    char sql[64];

    (void)snprintf(sql, sizeof(sql), "PRAGMA main.journal_size_limit=%lld",
        (long long)bytes);
    return postbag__exec(db, sql);
}

/* Makes a small change that SQLite must write to the WAL.  It increments a
 * counter, because SQLite would skip a write that leaves the page unchanged. */
int postbag__db_touch(struct db *db)
{
    return postbag__exec(db, DB_TOUCH_SQL);
}

/* SQLite truncates the WAL to journal_size_limit, but only in a commit that
 * restarts the WAL.  So set that limit, make a small commit, and remove the limit
 * again. */
int postbag__wal_cut(struct db *db, int64_t bytes)
{
    int err = limit_wal(db, bytes);

    if (err == POSTBAG_OK)
        err = postbag__begin(db, DB_NORMAL);
    if (err == POSTBAG_OK)
        err = postbag__db_touch(db);
    if (err == POSTBAG_OK)
        err = postbag__commit(db);
    if (err == POSTBAG_OK)
        return limit_wal(db, -1);
    postbag__rollback(db);
    /* Remove the limit again.  Avoid postbag__exec, which could overwrite the error
     * in db->fault. */
    (void)sqlite3_exec(
        db->handle, "PRAGMA main.journal_size_limit=-1", NULL, NULL, NULL);
    return err;
}

int postbag__wal_prepared(struct db *db, int64_t *bytes_out)
{
    return SQL_GET(db,
        "SELECT ifnull((SELECT value FROM main.outbox_meta"
        " WHERE key = '" META_WAL_PREPARED_BYTES "' AND value BETWEEN 1"
        " AND 1e15), 0)",
        SQL_TO(bytes_out));
}

int postbag__wal_set_prepared(struct db *db, int64_t bytes)
{
    return SQL_RUN(db,
        "REPLACE INTO main.outbox_meta(key, value)"
        " VALUES ('" META_WAL_PREPARED_BYTES "', ?1)",
        SQL_INT(bytes));
}

/* Reads the database's size in pages from the WAL's last frame.  Returns 0 if that
 * frame is not a commit.  This is far cheaper than PRAGMA page_count, which SQLite
 * compiles anew each time. */
static int64_t pages_by_wal(struct db *db, int64_t page_size, int64_t frames)
{
    sqlite3_file *wal = postbag__db_wal(db);
    int64_t at = 32 + (frames - 1) * (page_size + 24) + 4;
    unsigned char pages[4];

    if (wal == NULL || frames == 0 ||
        wal->pMethods->xRead(wal, pages, sizeof(pages), at) != SQLITE_OK)
        return 0;
    return postbag__format_u32(pages);
}

/*
 * Takes or releases SQLite's checkpoint lock.  We hold that lock while we grow the
 * database file, so that no checkpoint runs meanwhile.  On a file system without
 * fallocate, such as UBIFS, a file is grown by writing zeros.  Those zeros could
 * overwrite pages that a checkpoint has just written.
 */
static int checkpoint_lock(struct db *db, int action)
{
    enum { WAL_CKPT_LOCK = 1 };
    sqlite3_file *file = postbag__db_file(db);

    return file->pMethods->xShmLock(
        file, WAL_CKPT_LOCK, 1, action | SQLITE_SHM_EXCLUSIVE);
}

/*
 * Makes SQLite round each new file size up to a multiple of `bytes`. 0 turns
 * that off.
 */
static void set_chunk(sqlite3_file *file, int bytes)
{
    (void)file->pMethods->xFileControl(file, SQLITE_FCNTL_CHUNK_SIZE, &bytes);
}

static void allocate_file(
    sqlite3_file *file, int chunk, int64_t size, sqlite3_int64 wanted)
{
    set_chunk(file, chunk);
    if (file->pMethods->xFileControl(file, SQLITE_FCNTL_SIZE_HINT, &wanted) ==
            SQLITE_OK ||
        size % chunk == 0)
        return;
    /* The allocation failed, so stop SQLite from rounding the file's size up to
     * a multiple of `chunk`.  Otherwise a checkpoint would extend the file to
     * that size without allocating disk blocks.  The added part would look
     * preallocated, but would have no disk space behind it. */
    set_chunk(file, 0);
}

int64_t postbag__db_file_bytes(struct db *db)
{
    sqlite3_file *file = postbag__db_file(db);
    sqlite3_int64 size = 0;

    return file != NULL && file->pMethods->xFileSize(file, &size) == SQLITE_OK
               ? size
               : 0;
}

/* Returns the smallest size to which the database file may be truncated.
 *
 * This is the size that the last commit recorded, because SQLite reports corruption
 * if the file is shorter.  If the database was once opened without a WAL, the
 * recorded size can include preallocated space as well as the pages in use.
 *
 * If the WAL's index shows no commit, the result is the file's current size. */
static int64_t least_size(struct db *db, int64_t page_size)
{
    const volatile uint32_t *index = postbag__db_wal_index(db);

    return index == NULL || index[INDEX_MAX_FRAME] == 0
               ? postbag__db_file_bytes(db)
               : index[INDEX_PAGES] * page_size;
}

int postbag__db_is_too_large(
    struct db *db, int64_t page_size, int64_t file_bytes)
{
    int64_t size = postbag__db_file_bytes(db) - CHUNK_BYTES;

    return file_bytes != 0 && size > file_bytes &&
           size > least_size(db, page_size);
}

static int64_t wanted_size(int64_t used_bytes, int64_t file_bytes)
{
    if (file_bytes == 0)
        return used_bytes + DB_AHEAD_BYTES;
    return file_bytes > used_bytes ? file_bytes : used_bytes;
}

/* Preallocates space at the end of the database file.
 *
 * The file's size is read on every call, because another connection's checkpoint
 * may have truncated the file.  If the file cannot grow, no error is returned.  The
 * next checkpoint will report the cause. */
int postbag__db_grow_ahead(struct db *db, struct db *checkpoints,
    int64_t page_size, int64_t frames, int64_t file_bytes)
{
    sqlite3_file *file = postbag__db_file(checkpoints);
    int chunk = file_bytes == 0 ? CHUNK_BYTES : SMALL_CHUNK_BYTES;
    int64_t pages = pages_by_wal(db, page_size, frames);
    sqlite3_int64 size = 0;
    int64_t wanted;
    int err;

    if (file == NULL || file->pMethods->xFileSize(file, &size) != SQLITE_OK ||
        (pages > 0 && size >= wanted_size(pages * page_size, file_bytes)))
        return POSTBAG_OK;
    /* `pages` came from a WAL frame whose checksum was not verified.  So ask SQLite
     * for the page count before growing the file. */
    err = SQL_GET(db, "PRAGMA main.page_count", SQL_TO(&pages));
    wanted = wanted_size(pages * page_size, file_bytes);
    if (err != POSTBAG_OK || size >= wanted)
        return err;
    if (db == checkpoints) { /* a new database, which nobody else uses yet */
        allocate_file(file, chunk, size, wanted);
    } else if (checkpoint_lock(db, SQLITE_SHM_LOCK) == SQLITE_OK) {
        allocate_file(file, chunk, size, wanted);
        (void)checkpoint_lock(db, SQLITE_SHM_UNLOCK);
    }
    return postbag__db_file_bytes(checkpoints) > size;
}

void postbag__db_grow_to(struct db *db, int64_t bytes)
{
    sqlite3_file *file = postbag__db_file(db);

    if (postbag__guard_check(db) != POSTBAG_OK ||
        sqlite3_db_cacheflush(db->handle) != SQLITE_OK ||
        checkpoint_lock(db, SQLITE_SHM_LOCK) != SQLITE_OK)
        return;
    allocate_file(file, 1, 0, bytes);
    set_chunk(file, 0);
    (void)checkpoint_lock(db, SQLITE_SHM_UNLOCK);
}

/* Keeps the next checkpoint from removing the database file's preallocated
 * space.  A complete checkpoint truncates the file to the size of its pages,
 * rounded up to a multiple of SQLite's chunk size.  So this sets the chunk size
 * to the file size that we want to keep.  A chunk size above 2 GiB is halved
 * until it fits an int. */
int postbag__db_keep_ahead(struct db *db, struct db *checkpoints,
    int64_t page_size, int64_t file_bytes, int64_t *keep_out)
{
    int64_t size = postbag__db_file_bytes(checkpoints);
    int64_t pages = 0;
    int64_t keep;
    int64_t least;
    int err = SQL_GET(db, "PRAGMA main.page_count", SQL_TO(&pages));

    *keep_out = 0;
    if (err != POSTBAG_OK || size == 0)
        return err;
    keep = wanted_size(pages * page_size, file_bytes);
    least = least_size(db, page_size);
    keep = (keep > least ? keep : least) + CHUNK_BYTES - 1;
    keep -= keep % CHUNK_BYTES;
    if (keep < size)
        *keep_out = keep;
    else
        keep = size > pages * page_size ? size : 0;
    while (keep > INT_MAX)
        keep /= 2;
    set_chunk(postbag__db_file(checkpoints), (int)keep);
    return POSTBAG_OK;
}

/* Resets SQLite's chunk size to 0 after a checkpoint.  If `keep` is not 0, also
 * truncates the database file to `keep` bytes.  This is needed because a checkpoint
 * that copies no WAL frame does not truncate the file. */
void postbag__db_end_keep_ahead(struct db *checkpoints, int64_t keep)
{
    sqlite3_file *file = postbag__db_file(checkpoints);

    if (file == NULL)
        return;
    set_chunk(file, 0);
    if (keep != 0 && postbag__db_file_bytes(checkpoints) > keep)
        (void)file->pMethods->xTruncate(file, keep);
}

/* Computes how much the database file must grow so that it has `bytes` of
 * unused space. */
static int file_shortfall(
    struct db *db, int64_t page_size, int64_t bytes, int64_t *out)
{
    sqlite3_file *file = postbag__db_file(db);
    sqlite3_int64 size = 0;
    int64_t free_pages = 0;
    int64_t pages = 0;
    int err;

    if (file == NULL || file->pMethods->xFileSize(file, &size) != SQLITE_OK)
        return POSTBAG_OK;
    err = SQL_GET(db, "PRAGMA main.freelist_count", SQL_TO(&free_pages));
    if (err == POSTBAG_OK)
        err = SQL_GET(db, "PRAGMA main.page_count", SQL_TO(&pages));
    *out = pages * page_size - size;
    if (bytes > free_pages * page_size)
        *out += bytes - free_pages * page_size;
    return err;
}

static int check_room(
    struct db *db, const struct postbag_port *port, int64_t bytes, int is_drain)
{
    enum { DRAIN_BYTES = 32 * 1024, PLENTY_BYTES = 16 * 1024 * 1024 };
    int64_t wanted;
    int64_t page_size = 0;
    struct postbag_room room = {0};
    int64_t shortfall = 0;
    int64_t wal = 0;
    int64_t needed;
    int err;

    if (!POSTBAG__PORT_HAS(port, room) ||
        port->room(port->ctx, postbag__db_path(db), &room) != POSTBAG_OK ||
        room.free_bytes >= 4 * bytes + PLENTY_BYTES)
        return POSTBAG_OK;
    err = SQL_GET(db, "PRAGMA main.page_size", SQL_TO(&page_size));
    if (err != POSTBAG_OK)
        return err;
    /* The space for the new row.  Unless is_drain is set, this includes a margin
     * that lets the relay send the backlog. */
    wanted = bytes + db_header_bytes(bytes, page_size) +
             (is_drain ? 0 : db_scale(DRAIN_BYTES, page_size));
    err = file_shortfall(db, page_size, wanted, &shortfall);
    if (err == POSTBAG_OK)
        err = postbag__wal_bytes(db, &wal);
    /* If the database file has to grow, the disk normally needs space for three
     * writes:
     * - A checkpoint grows the database file (`shortfall`).
     * - The row may be updated before that checkpoint, which writes it to the WAL
     *   again (`wanted`).
     * - The open transaction writes its changes to the WAL.  Their size is
     *   estimated as the larger of the two amounts above. */
    needed = shortfall + wanted + (shortfall > wanted ? shortfall : wanted);
    if (is_drain)
        needed = shortfall + (wanted > wal ? wanted - wal : 0);
    if (err != POSTBAG_OK ||
        room.free_bytes >= (shortfall > 0 ? needed : wanted - wal))
        return err;
    return postbag__fail(&db->fault, POSTBAG_ENOSPC,
        "the disk is full: the database cannot grow");
}

int postbag__db_check_room(
    struct db *db, const struct postbag_port *port, int64_t bytes)
{
    return check_room(db, port, bytes, 0);
}

int postbag__db_check_room_to_drain(
    struct db *db, const struct postbag_port *port, int64_t bytes)
{
    return check_room(db, port, bytes, 1);
}

/* Gets the WAL's size from the port's file_size if possible.  SQLite's
 * xFileSize would also read the file's timestamps, and reading them can cause
 * extra inode writes (port/linux/inode.c). */
int postbag__wal_bytes(struct db *db, int64_t *out)
{
    const struct postbag_port *port = db->guard.port;
    sqlite3_file *wal = postbag__db_wal(db);
    sqlite3_int64 size = 0;
    int rc = SQLITE_OK;

    if (wal != NULL && port != NULL && POSTBAG__PORT_HAS(port, file_size) &&
        port->file_size(port->ctx, sqlite3_filename_wal(postbag__db_path(db)),
            out) == POSTBAG_OK)
        return POSTBAG_OK;
    if (wal != NULL)
        rc = wal->pMethods->xFileSize(wal, &size);
    *out = size;
    return postbag__db_fault(db, rc);
}

/*
 * Returns 1 if frame i (from 0) is current, 0 if it is stale, or -1 if it
 * cannot be read.  A reused WAL keeps stale frames after the current ones.  A
 * current frame has the same salt values as the WAL's header (SQLite's file
 * format, 4.2).
 */
static int is_current_frame(sqlite3_file *wal, const unsigned char header[32],
    uint32_t page_size, int64_t i)
{
    unsigned char frame[24];
    int64_t at = 32 + i * ((int64_t)page_size + 24);
    int rc = wal->pMethods->xRead(wal, frame, sizeof(frame), at);

    if (rc != SQLITE_OK)
        return rc == SQLITE_IOERR_SHORT_READ ? 0 : -1;
    return memcmp(frame + 8, header + 16, 8) == 0;
}

/* Returns how many of the WAL's `count` frames are current.  The stale frames
 * follow the current ones, so a binary search finds the first stale frame. */
static int64_t count_frames(sqlite3_file *wal, const unsigned char header[32],
    uint32_t page_size, int64_t count)
{
    int64_t low = 0;
    int64_t high = count;

    while (low < high) {
        int64_t middle = low + (high - low) / 2;

        if (is_current_frame(wal, header, page_size, middle) == 1)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static int is_page_size(uint32_t size)
{
    return size >= 512 && size <= 65536;
}

int postbag__wal_ends_with_commit(struct db *db)
{
    sqlite3_file *wal = postbag__db_wal(db);
    unsigned char header[32];
    uint32_t committed;

    if (wal == NULL || db->guard.index == NULL)
        return 0;
    committed = db->guard.index[INDEX_MAX_FRAME];
    return wal->pMethods->xRead(wal, header, sizeof(header), 0) == SQLITE_OK &&
           is_page_size(postbag__format_u32(header + 8)) &&
           is_current_frame(
               wal, header, postbag__format_u32(header + 8), committed) == 0;
}

int postbag__wal_frames(struct db *db, int64_t *out)
{
    sqlite3_file *wal = postbag__db_wal(db);
    unsigned char header[32];
    int64_t size = 0;
    uint32_t page_size;
    int err;
    int rc;

    *out = 0;
    if (wal == NULL)
        return POSTBAG_OK;
    if (postbag__wal_ends_with_commit(db)) {
        *out = db->guard.index[INDEX_MAX_FRAME];
        return POSTBAG_OK;
    }
    err = postbag__wal_bytes(db, &size);
    if (err != POSTBAG_OK || size < (int64_t)sizeof(header))
        return err;
    rc = wal->pMethods->xRead(wal, header, sizeof(header), 0);
    if (rc != SQLITE_OK)
        return postbag__db_fault(db, rc);
    page_size = postbag__format_u32(header + 8);
    if (is_page_size(page_size))
        *out = count_frames(
            wal, header, page_size, (size - 32) / ((int64_t)page_size + 24));
    return POSTBAG_OK;
}

/* ---- the -shm file ---- */

/*
 * The size of a region of the -shm file (SQLite's WALINDEX_PGSZ), and how many
 * frames the first region indexes. Later regions index slightly more.
 */
enum { REGION = 32768, REGION_FRAMES = 4062 };

static sqlite3_file *shm_owner(struct db *db)
{
    sqlite3_file *file = postbag__db_file(db);

    return file != NULL && file->pMethods->iVersion >= 2 &&
                   file->pMethods->xShmMap != NULL
               ? file
               : NULL;
}

/* Reports ENOSPC because the disk has no room for the -shm file.
 *
 * The error text mentions the blocks that the file system reserves for root,
 * because they can explain why deleting files does not help.  If root has used up
 * that reserve, freed space refills the reserve before other users get any. */
static int no_space(struct db *db)
{
    return postbag__fail_file(&db->fault, POSTBAG_ENOSPC,
        "storage is full: no room for the -shm file (blocks reserved for root"
        " are not counted as room)",
        postbag__db_path(db), ENOSPC);
}

/* Maps one region of the -shm file and allocates its disk blocks.  Only a lack of
 * space is an error here.  Other errors are left for SQLite to report. */
static int allocate_region(struct db *db, const struct postbag_port *port,
    sqlite3_file *file, int region)
{
    volatile void *at = NULL;
    int rc = file->pMethods->xShmMap(file, region, REGION, 1, &at);

    if (rc == SQLITE_IOERR_SHMSIZE)
        return no_space(db);
    if (rc != SQLITE_OK || at == NULL)
        return POSTBAG_OK;
    if (port->reserve_pages(port->ctx, at, REGION) == POSTBAG_ENOSPC)
        return no_space(db);
    return POSTBAG_OK;
}

int postbag__shm_back(
    struct db *db, const struct postbag_port *port, int64_t frames)
{
    sqlite3_file *file = shm_owner(db);
    int regions = 1 + (int)(frames / REGION_FRAMES);
    int err = POSTBAG_OK;

    if (file == NULL || (db->traits & DB_SINGLE) != 0 ||
        !POSTBAG__PORT_HAS(port, reserve_pages))
        return POSTBAG_OK;
    for (int i = 0; i < regions && err == POSTBAG_OK; i++)
        err = allocate_region(db, port, file, i);
    return err;
}

/* If SQLite never opened the WAL, it does not unmap the -shm file when the
 * connection closes.  So we unmap the file ourselves.  We do not delete it, because
 * other connections may use it. */
void postbag__shm_forget(struct db *db)
{
    sqlite3_file *file = shm_owner(db);

    if (file != NULL && postbag__db_wal(db) == NULL)
        (void)file->pMethods->xShmUnmap(file, 0);
}

int postbag__db_is_wal(struct db *db)
{
    unsigned char header[20] = {0};
    sqlite3_file *file = postbag__db_file(db);

    return file != NULL &&
           file->pMethods->xRead(file, header, sizeof(header), 0) ==
               SQLITE_OK &&
           header[18] == 2;
}
