/* SPDX-License-Identifier: MIT */
/* Stores each relay's detach_after_* options, for the other relays to read. */
#include "outbox/detach_store.h"

#include "db/db.h"
#include "schema/on_demand_sql.h"

#define HAS_TABLE "SELECT 1 FROM sqlite_schema WHERE name = 'outbox_detach'"

static int write_options(
    struct db *db, const char *dest, const struct detach_options *options)
{
    int err = postbag__exec(db, CREATE_OUTBOX_DETACH);

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db, "REPLACE INTO outbox_detach VALUES (?1, ?2, ?3)",
        SQL_TEXT(dest), SQL_INT(options->after_s),
        SQL_INT(options->after_bytes));
}

int postbag__detach_store_save(
    struct db *db, struct lease *lease, const struct detach_options *options)
{
    int64_t after_s = 0;
    int64_t after_bytes = 0;
    int err = SQL_FIND(db, HAS_TABLE);

    if (err == 1)
        err = SQL_FIND(db,
            "SELECT after_s, after_bytes FROM outbox_detach WHERE dest = ?1",
            SQL_TEXT(lease->dest), SQL_TO(&after_s), SQL_TO(&after_bytes));
    if (err < 0)
        return err;
    if (after_s == options->after_s && after_bytes == options->after_bytes)
        return POSTBAG_OK;
    err = postbag__lease_begin(lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    return postbag__lease_end(lease, write_options(db, lease->dest, options));
}

static void tighten(uint32_t *limit, int64_t other)
{
    if (other != 0 && (*limit == 0 || other < *limit))
        *limit = (uint32_t)other;
}

int postbag__detach_store_tighten(
    const struct dest *d, struct detach_options *limits)
{
    int64_t after_s = 0;
    int64_t after_bytes = 0;
    int found = SQL_FIND(d->db,
        "SELECT 1 FROM outbox_dest WHERE iif(name = ?1, 0, (" HAS_TABLE "))",
        SQL_TEXT(d->name));

    if (found == 1)
        found = SQL_FIND(d->db,
            "SELECT min(nullif(after_s, 0)), min(nullif(after_bytes, 0))"
            " FROM outbox_detach JOIN outbox_dest ON name = dest"
            " WHERE dest <> ?1",
            SQL_TEXT(d->name), SQL_TO(&after_s), SQL_TO(&after_bytes));
    tighten(&limits->after_s, after_s);
    tighten(&limits->after_bytes, after_bytes);
    return found < 0 ? found : POSTBAG_OK;
}
