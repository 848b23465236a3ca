/* SPDX-License-Identifier: MIT */
/* See growth.h. */
#include "db/growth.h"

#include "db/wal.h"

int postbag__growth_read(struct db *db, int64_t *bytes_out)
{
    return SQL_GET(db,
        "SELECT page_count * page_size FROM pragma_page_count, "
        "pragma_page_size",
        SQL_TO(bytes_out));
}

/* New pages could fit into the WAL and then block its checkpoint.  The free space does
 * not show a quota, so the file is grown for them now. */
int postbag__growth_check(
    struct db *db, const struct postbag_port *port, int64_t before_bytes)
{
    int64_t bytes = 0;
    int err = postbag__db_check_room(db, port, 0);

    if (err == POSTBAG_OK)
        err = postbag__growth_read(db, &bytes);
    if (err != POSTBAG_OK || bytes == before_bytes)
        return err;
    postbag__db_grow_to(db, bytes);
    return postbag__db_file_bytes(db) < bytes ? POSTBAG_ENOSPC : POSTBAG_OK;
}
