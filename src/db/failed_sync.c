/* SPDX-License-Identifier: MIT */
/* See failed_sync.h. */
#include "db/failed_sync.h"

#include <sqlite3.h>

#include "base/shared.h"
#include "db/db_meta_keys.h"
#include "db/query.h"

void postbag__note_failed_sync(struct db *db)
{
    const struct postbag_fault first = db->fault;
    int frames = 0;
    int done = 0;

    if (db->shared != NULL)
        postbag__note_wal_gap(db->shared);
    else if (sqlite3_wal_checkpoint_v2(db->handle, "main",
                 SQLITE_CHECKPOINT_PASSIVE, &frames, &done) == SQLITE_OK &&
             frames > 0 && done == frames &&
             postbag__exec(db, DB_TOUCH_SQL) != POSTBAG_OK)
        db->fault = first;
}
