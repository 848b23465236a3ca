/* SPDX-License-Identifier: MIT */
/* Measures how full the outbox is. */
#include "outbox/gauge.h"

#include "base/error.h"
#include "base/port_call.h"
#include "outbox/row.h"
#include "schema/meta_keys.h"

int64_t postbag__bulk_part(int64_t limit)
{
    int64_t urgent = limit / 8;

    if (urgent == 0 && limit > 1)
        urgent = 1;
    return limit - urgent;
}

/* Returns how full the outbox is, in thousandths of the part of `limit` that bulk
 * messages may use.  Below 1000, no put is refused because of `limit`.
 *
 * `waits` is the size of the backlog and `limit` is its maximum, both in rows or
 * both in bytes. */
static int64_t fill(int64_t waits, int64_t limit)
{
    return limit == 0 ? 0 : waits * 1000 / postbag__bulk_part(limit);
}

int postbag__pressure_read(struct db *db, struct postbag_pressure *out)
{
    /* clang-format off */
    int err = SQL_GET(db,
        "SELECT " ROWS_WAIT("main.") ", " BYTES_WAIT("main.") ","
        " (SELECT value FROM main.outbox_meta WHERE key = '" META_MAX_ROWS "'),"
        " (SELECT value FROM main.outbox_meta"
        " WHERE key = '" META_MAX_BYTES "')",
        SQL_TO(&out->rows), SQL_TO(&out->bytes),
        SQL_TO(&out->max_rows), SQL_TO(&out->max_bytes));
    /* clang-format on */

    if (err != POSTBAG_OK)
        return err;
    out->rows_fill = fill(out->rows, out->max_rows);
    out->bytes_fill = fill(out->bytes, out->max_bytes);
    return POSTBAG_OK;
}

int postbag__is_filling_up(struct room *room, int per_mille)
{
    struct postbag_pressure p;

    return postbag__pressure_read(room->db, &p) != POSTBAG_OK ||
           p.rows_fill >= per_mille || p.bytes_fill >= per_mille ||
           postbag__room_fill(room, &p) != POSTBAG_OK || p.free_fill >= 500;
}

int postbag__gauge_init(
    struct gauge *g, struct db *db, const struct postbag_port *port)
{
    int err = postbag__boot_id(port, g->boot, &db->fault);

    g->port = port;
    if (err != POSTBAG_OK)
        return err;
    return postbag__room_init(&g->room, db, port);
}

/* SQL for the seq of a lane's first pending row.  In the enclosing query, `c` must
 * be that lane's row in outbox_cursor.  The search starts after the cursor, and
 * looks at no more than 1000 rows that meet `condition`. */
#define FIRST_WAITING(condition) \
    "(SELECT seq FROM (SELECT seq, priority, dest FROM main.outbox" \
    " WHERE seq > c.acked AND " condition " ORDER BY seq LIMIT 1000)" \
    " WHERE priority = c.lane AND (dest IS NULL OR dest = c.dest) LIMIT 1)"

/* Reads the age of the oldest row that waits for any destination.
 *
 * The query first finds the oldest waiting urgent row, through an index.  SQLite
 * uses that index only if the query has the literal "priority > 0".  Bulk rows have
 * no index and must be scanned.  The scan stops at that urgent row, because later
 * rows cannot be the oldest. */
static int read_oldest(struct gauge *g, int64_t *age_out)
{
    struct moment now = postbag__moment_now(g->port, g->boot);
    struct stmt s;
    /* clang-format off */
    int found = SQL_SELECT(g->room.db, &s,
        "SELECT created_ms, boot, mono_ms FROM main.outbox WHERE seq ="
        " (SELECT min(ifnull(" FIRST_WAITING("seq < urgent") ", urgent))"
        "  FROM (SELECT ifnull(min("
            FIRST_WAITING("priority > 0 AND priority = c.lane")
        "   ), 1 << 62) AS urgent FROM main.outbox_cursor c WHERE lane > 0),"
        "  main.outbox_cursor c WHERE lane = 0)");
    /* clang-format on */

    *age_out = found == 1 ? postbag__row_age_ms(&s, 0, &now) : 0;
    return postbag__sql_end(&s, found);
}

int postbag__gauge_read(struct gauge *g, struct postbag_pressure *out)
{
    int err = postbag__pressure_read(g->room.db, out);

    if (err == POSTBAG_OK)
        err = read_oldest(g, &out->oldest_age_ms);
    return err == POSTBAG_OK ? postbag__room_fill(&g->room, out) : err;
}
