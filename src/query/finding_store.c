/* SPDX-License-Identifier: MIT */
#include "query/finding_store.h"

#include <stdio.h>

#include "base/lesser.h"
#include "base/utf8.h"
#include "disk/disk.h"
#include "outbox/held_store.h"
#include "schema/names.h"
#include "schema/recreated_sql.h"

/* A WAL up to this size counts as available space, because it is truncated when
 * the disk fills.  A larger WAL suggests that checkpoints are not working, so we
 * cannot count on getting its space back. */
enum { USUAL_WAL_BYTES = 4 << 20 };
/* Puts are refused before the disk is completely full (room.c).  The space that
 * is still free then is about RESERVE_BYTES plus twice max_payload. */
enum { RESERVE_BYTES = 192 * 1024 };

/* Returns how full the disk is, in thousandths of the space that Postbag can use.
 * Bulk messages must leave some space free: min_free_bytes, and the reserve for
 * urgent messages.  That space counts as used, so the result reaches 1000 when bulk
 * puts are refused. */
static int64_t disk_fill(const struct room *r, int64_t pages, int64_t wal_bytes)
{
    int64_t used = pages * r->page_size - r->free_page_bytes + r->bulk_floor;
    int64_t all = r->disk_free_bytes + r->spare_share +
                  postbag__db_file_bytes(r->db) +
                  lesser(wal_bytes, USUAL_WAL_BYTES);

    if (r->bytes <= r->bulk_floor)
        return r->bytes < 0 ? 0 : 1000;
    all -= lesser(2 * r->max_payload + RESERVE_BYTES, all / 2);
    return lesser(used * 1000 / (all + 1), 999);
}

int postbag__disk_read(struct db *db, const struct postbag_port *port,
    struct postbag_database *out)
{
    struct room r;
    int64_t pages = 0;
    int err = postbag__room_init(&r, db, port);

    if (err == POSTBAG_OK)
        err = postbag__room_measure(&r);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(db, "main.page_count", &pages);
    if (err == POSTBAG_OK)
        err = postbag__wal_bytes(db, &out->wal_bytes);
    if (err == POSTBAG_OK) {
        out->disk_fill = disk_fill(&r, pages, out->wal_bytes);
        err = postbag__room_check(&r, 0, r.max_payload, 0);
    }
    out->page_bytes = r.page_size;
    out->room_bytes = r.bytes;
    out->disk_free_bytes = r.disk_free_bytes;
    out->min_free_bytes = r.min_free_bytes;
    out->lacks_room = err == POSTBAG_EFULL;
    return err == POSTBAG_EFULL ? POSTBAG_OK : err;
}

/* Reports which of Postbag's tables are missing, and which were recreated within
 * the last day.  If there has been a reboot since the tables were recreated, their
 * age can only be computed from the wall clock.  So out->recreated omits them
 * while that clock is not set. */
int postbag__dropped_tables_read(
    struct db *db, const struct moment *now, struct postbag_database *out)
{
    struct schema_names names;
    struct stmt s;
    int err = postbag__names_read(db, &names);

    if (err != POSTBAG_OK)
        return err;
    (void)snprintf(out->missing, sizeof(out->missing), "%s", names.missing);
    err = SQL_SELECT(db, &s, RECREATED_SELECT_RECENT,
        SQL_BLOB(now->boot, sizeof(now->boot)), SQL_INT(now->mono_ms),
        SQL_INT(now->wall_ms), SQL_INT(POSTBAG_CLOCK_IS_SET_MS));
    if (err == 1)
        (void)snprintf(out->recreated, sizeof(out->recreated), "%s",
            postbag__col_string(&s, 0));
    return postbag__sql_end(&s, err);
}

/* The "+" in "+state" keeps SQLite from using the index of retries.  Visiting the
 * rows in that index's order would read the same table page many times. */
int postbag__refused_read(
    struct db *db, const char *dest, int64_t most, struct postbag_status *out)
{
    if (out->held == 0)
        return POSTBAG_OK;
    return SQL_GET(db,
        "SELECT count(*) FROM (SELECT 1 FROM outbox_held WHERE dest = ?1"
        " AND +state = 'retry' AND " HELD_WAITS_AFTER_REFUSAL " LIMIT ?2)",
        SQL_TEXT(dest), SQL_INT(most), SQL_TO(&out->held_refused));
}

/* The conditions on priority and due_boot let the index skip the rows that have not
 * been tried, such as requeued ones. */
void postbag__refused_topic_read(
    struct db *db, const char *dest, char *out, size_t size)
{
    struct stmt s;
    int found = SQL_SELECT(db, &s,
        "SELECT name FROM (SELECT substr(topic, 1, ?2) AS name,"
        " " HELD_WAITS_AFTER_REFUSAL
        " AS refused FROM outbox_held WHERE dest = ?1 AND state = 'retry'"
        " AND priority IN (0, 1, 2, 3) AND due_boot >= x'' LIMIT 200)"
        " WHERE refused GROUP BY 1 ORDER BY count(*) DESC, 1 LIMIT 1",
        SQL_TEXT(dest), SQL_INT((int64_t)size));

    postbag__printable(out, size, found == 1 ? postbag__col_string(&s, 0) : "");
    postbag__finish(&s);
}
