/* SPDX-License-Identifier: MIT */
#include "db/padding.h"

#include "db/db_meta_keys.h"
#include "db/query.h"

static int is_stored(struct db *db)
{
    int64_t count = 0;
    int err = POSTBAG_OK;

    if (postbag__has_column(db, "outbox_meta", "key"))
        err = SQL_GET(db,
            "SELECT count(*) FROM main.outbox_meta"
            " WHERE key = '" META_SECTOR_PADDING "'",
            SQL_TO(&count));
    return err == POSTBAG_OK || err == POSTBAG_ECORRUPT ? count > 0 : err;
}

int postbag__padding_store(struct db *db)
{
    int found = (db->traits & DB_PADDED) != 0 ? is_stored(db) : 1;

    if (found != 0)
        return found < 0 ? found : POSTBAG_OK;
    return postbag__exec(
        db, "REPLACE INTO outbox_meta VALUES ('" META_SECTOR_PADDING "', 1)");
}

int postbag__padding_is_missing(struct db *db)
{
    return (db->traits & DB_PADDED) != 0 ? 0 : is_stored(db);
}

void postbag__padding_commit(struct db *db)
{
    int ignored =
        postbag__exec(db, "REPLACE INTO main.outbox_meta"
                          " VALUES ('" META_PADDING "', randomblob(4096))");

    (void)ignored;
}
