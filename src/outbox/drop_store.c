/* SPDX-License-Identifier: MIT */
#include "outbox/drop_store.h"

#include "schema/drop_sql.h"

#define THE_ROW "o.seq = ?1 AND " POSTBAG__MAY_DROP

static int drop_row(struct db *db, int64_t seq, const char *reason)
{
    int err = SQL_RUN(db,
        DROP_COUNT(THE_ROW, "(SELECT priority FROM outbox WHERE seq = ?1)"),
        SQL_INT(seq));

    if (err == POSTBAG_OK)
        err = SQL_RUN(
            db, DROP_SUM_UP(THE_ROW, "?2"), SQL_INT(seq), SQL_TEXT(reason));
    if (err == POSTBAG_OK)
        err = SQL_RUN(db, DROP_DELETE(THE_ROW), SQL_INT(seq));
    return err;
}

/* Drops one row at a time, because SQLite would need a temporary file for a
 * statement that changes many rows. */
int postbag__drop_rows(
    struct db *db, const int64_t seqs[], int count, const char *reason)
{
    int err = POSTBAG_OK;

    for (int i = 0; i < count && err == POSTBAG_OK; i++)
        err = drop_row(db, seqs[i], reason);
    return err;
}
