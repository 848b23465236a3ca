/* SPDX-License-Identifier: MIT */
/* See interruptions.h. */
#include "inbox/interruptions.h"

#include "schema/on_demand_sql.h"

int postbag__interruptions_read(
    struct db *db, const struct inbox_row *row, int64_t *out)
{
    *out = row->crashes > 0;
    if (row->attempts == 0 ||
        !postbag__has_column(db, "inbox_interruption", "runs"))
        return POSTBAG_OK;
    int found = SQL_FIND(db,
        "SELECT runs FROM main.inbox_interruption"
        " WHERE arrival = ?1 AND attempts = ?2",
        SQL_INT(row->arrival), SQL_INT(row->attempts), SQL_TO(out));
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__interruptions_store(
    struct db *db, const struct inbox_row *row, int64_t runs)
{
    int err = postbag__exec(db, CREATE_INBOX_INTERRUPTION);

    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "DELETE FROM main.inbox_interruption AS r WHERE arrival = ?1"
            " OR NOT EXISTS (SELECT 1 FROM main.inbox"
            "  WHERE arrival = r.arrival AND state = 'due')",
            SQL_INT(row->arrival));
    if (err != POSTBAG_OK || runs == 0)
        return err;
    return SQL_RUN(db,
        "INSERT INTO main.inbox_interruption VALUES (?1, ?2, ?3)",
        SQL_INT(row->arrival), SQL_INT(row->attempts + 1), SQL_INT(runs));
}
