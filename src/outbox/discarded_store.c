/* SPDX-License-Identifier: MIT */
/* See discarded_store.h.  Damage to the table must stop neither the receipts nor the
 * purge, so they go on without it. */
#include "outbox/discarded_store.h"

#include "schema/on_demand_sql.h"

int postbag__has_discarded(struct db *db)
{
    return postbag__has_column(db, "outbox_discarded", "stream");
}

int postbag__discarded_create(struct db *db)
{
    return postbag__exec(db, CREATE_OUTBOX_DISCARDED);
}

int postbag__discarded_note(const struct dest *d, int64_t lo, int64_t hi)
{
    int err = postbag__discarded_create(d->db);

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(d->db,
        "REPLACE INTO outbox_discarded(dest, lo, hi, stream) SELECT ?1, ?2, ?3,"
        " " CURRENT_STREAM " WHERE ?3 >= (SELECT min(seq) FROM outbox)",
        SQL_TEXT(d->name), SQL_INT(lo), SQL_INT(hi));
}

int postbag__discarded_contains(const struct dest *d, int64_t seq)
{
    int found = SQL_FIND(d->db, "SELECT 1 WHERE " WAS_DISCARDED("?2"),
        SQL_TEXT(d->name), SQL_INT(seq));

    return found == POSTBAG_ECORRUPT ? 0 : found;
}

int postbag__discarded_trim(struct db *db)
{
    if (!postbag__has_discarded(db))
        return POSTBAG_OK;
    int err = SQL_RUN(db,
        "DELETE FROM outbox_discarded WHERE hi < (SELECT min(seq) FROM outbox)"
        " AND dest IN (SELECT name FROM outbox_dest)");
    return err == POSTBAG_ECORRUPT ? POSTBAG_OK : err;
}
