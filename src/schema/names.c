/* SPDX-License-Identifier: MIT */
#include "schema/names.h"

#include <stdio.h>

#include "schema/meta_keys.h"
#include "schema/receipt_schema.h"

#define SCHEMA_1 \
    "outbox inbox outbox_meta outbox_dest outbox_cursor outbox_sum" \
    " outbox_acks outbox_late outbox_held outbox_lost outbox_seen inbox_key" \
    " inbox_sum outbox_status outbox_urgent outbox_coalesce outbox_unstamped" \
    " outbox_check outbox_total outbox_frozen outbox_newest outbox_replace" \
    " outbox_held_due outbox_held_key outbox_held_dead outbox_held_ttl" \
    " outbox_held_deaths outbox_held_revive outbox_held_coalesce" \
    " outbox_held_unstamped outbox_held_in outbox_held_out outbox_held_turn" \
    " outbox_held_line outbox_held_back outbox_lost_sum outbox_lost_in" \
    " outbox_lost_out inbox_due inbox_order inbox_dead inbox_deferred" \
    " inbox_discarded inbox_forget_key inbox_forget_waiting inbox_count_new" \
    " inbox_count_change inbox_count_gone"
/* The retired triggers (receipt_schema.h) may be missing. */
#define SCHEMA_2 \
    " outbox_receipt outbox_owed outbox_receipt_owe outbox_receipt_gone"

static int read_versions(struct db *db, struct schema_names *out)
{
    int found = SQL_FIND(db,
        "SELECT 1 FROM main.sqlite_schema WHERE type = 'trigger'"
        " AND name GLOB 'outbox_receipt_*' AND tbl_name <> 'outbox_receipt'");

    if (found < 0)
        return found;
    out->has_receipts = found || postbag__has_receipts(db) ||
                        postbag__has_column(db, "outbox_owed", "mono_ms");
    found = SQL_FIND(db,
        "SELECT 1 FROM main.outbox_meta WHERE key = '" META_SCHEMA_FILLED "'"
        " OR key = '" META_SCHEMA_VERSION "' AND value > 2"
        " OR key = '" META_SCHEMA_OLDEST "' AND value > 1");
    out->is_newer = found == 1;
    return found < 0 && found != POSTBAG_ESCHEMA ? found : POSTBAG_OK;
}

int postbag__names_read(struct db *db, struct schema_names *out)
{
    struct stmt s;
    int err;

    *out = (struct schema_names){0};
    err = read_versions(db, out);
    if (err != POSTBAG_OK)
        return err;
    err = SQL_SELECT(db, &s,
        "SELECT value, EXISTS (SELECT 1 FROM main.sqlite_schema"
        "  WHERE name = value COLLATE NOCASE) AS is_used"
        " FROM json_each('[\"' || replace(?1 || ?2, ' ', '\",\"') || '\"]')"
        " WHERE is_used OR value <> 'outbox_status' AND NOT ?3",
        SQL_TEXT(SCHEMA_1), SQL_TEXT(out->has_receipts ? SCHEMA_2 : ""),
        SQL_INT(out->is_newer));
    for (; err == 1; err = postbag__row(&s)) {
        char *first = postbag__col_i64(&s, 1) ? out->found : out->missing;

        if (first[0] == '\0')
            (void)snprintf(
                first, sizeof(out->found), "%s", postbag__col_string(&s, 0));
    }
    postbag__finish(&s);
    return err;
}
