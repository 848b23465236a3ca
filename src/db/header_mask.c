/* SPDX-License-Identifier: MIT */
#include "db/header_mask.h"

#include <sqlite3.h>
#include <string.h>

#include "db/file_format.h"

struct mask {
    sqlite3_io_methods
        methods; /* must be first: pMethods is cast to this struct */
    const sqlite3_io_methods *real;
    sqlite3_file *file;
    int drops_freelist;
};

/* Replaces SQLite's xRead method, to change what SQLite sees in the database header
 * on page 1.  The auto-vacuum fields read as zero.  If m->drops_freelist is set,
 * the freelist fields do too.
 *
 * Page 1 can be at any offset in the WAL, so it is recognized by its magic
 * string. */
static int read_masked(sqlite3_file *file, void *to, int len, sqlite3_int64 at)
{
    static const char magic[] = FORMAT_MAGIC;
    const struct mask *m = (const struct mask *)file->pMethods;
    unsigned char *page = to;
    int rc = m->real->xRead(file, to, len, at);

    if (rc != SQLITE_OK || len < FORMAT_HEADER_BYTES ||
        memcmp(page, magic, sizeof(magic)) != 0)
        return rc;
    memset(page + FORMAT_LARGEST_ROOT_AT, 0, 4);
    memset(page + FORMAT_INCREMENTAL_AT, 0, 4);
    if (m->drops_freelist)
        memset(page + FORMAT_FREELIST_AT, 0, 8);
    return rc;
}

int postbag__with_masked_header(
    struct db *db, int drops_freelist, int (*transact)(void *ctx), void *ctx)
{
    struct mask masks[] = {
        {.file = postbag__db_file(db)}, {.file = postbag__db_wal(db)}};
    int err;

    /* Empty the page cache, so that SQLite reads page 1 again, through
     * read_masked. */
    (void)sqlite3_db_release_memory(db->handle);
    for (struct mask *m = masks; m < masks + 2 && m->file != NULL; m++) {
        m->real = m->file->pMethods;
        m->methods = *m->real;
        m->methods.xRead = read_masked;
        m->drops_freelist = drops_freelist;
        m->file->pMethods = &m->methods;
    }
    err = transact(ctx);
    for (struct mask *m = masks; m < masks + 2 && m->file != NULL; m++)
        m->file->pMethods = m->real;
    /* Empty the page cache again.  After a rollback it could still contain page 1
     * with the zeroed header fields, and later transactions must see the real
     * header. */
    (void)sqlite3_db_release_memory(db->handle);
    return err;
}
