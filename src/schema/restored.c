/* SPDX-License-Identifier: MIT */
/* See restored.h. */
#include "schema/restored.h"

int postbag__restored_note(struct db *db)
{
    int64_t newest = 0;
    int err = SQL_GET(
        db, "SELECT ifnull(max(arrival), 0) FROM main.inbox", SQL_TO(&newest));

    /* A damaged inbox must not keep the relay from sending. */
    if (err != POSTBAG_OK || newest == 0)
        return err == POSTBAG_ECORRUPT ? POSTBAG_OK : err;
    err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    return postbag__db_end(
        db, SQL_RUN(db,
                "REPLACE INTO main.outbox_meta VALUES ('" META_INBOX_RESTORED
                "', ?1)",
                SQL_INT(newest)));
}

int postbag__restored_note_copy(struct db *db)
{
    int err = postbag__restored_note(db);

    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "UPDATE main.outbox_meta SET value = ?1 WHERE key = '" META_FILE "'"
            " AND value NOT NULL"
            " AND EXISTS (SELECT 1 FROM main.outbox_dest WHERE owner NOT NULL)",
            SQL_INT(FILE_OF_A_COPY));
    return err;
}
