/* SPDX-License-Identifier: MIT */
/* See gauge.h. */
#include "outbox/gauge.h"

#include "base/error.h"
#include "outbox/pressure_store.h"
#include "outbox/row.h"

/*
 * The first row behind the cursor of each lane that is its destination's, and
 * of these the oldest.  At most 1000 rows are examined for a lane.  SQLite uses
 * the index of urgent rows only with both terms on the priority.
 */
static const char oldest_sql[] =
    "SELECT created_ms, boot, mono_ms FROM main.outbox WHERE seq ="
    " (SELECT min(ifnull("
    "(SELECT seq FROM (SELECT seq, priority, dest FROM main.outbox"
    " WHERE seq > c.acked AND seq < urgent ORDER BY seq LIMIT 1000)"
    " WHERE priority = c.lane AND (dest IS NULL OR dest = c.dest) LIMIT 1)"
    ", urgent)) FROM (SELECT ifnull(min("
    "(SELECT seq FROM (SELECT seq, priority, dest FROM main.outbox"
    " WHERE seq > c.acked AND priority > 0 AND priority = c.lane"
    " ORDER BY seq LIMIT 1000)"
    " WHERE priority = c.lane AND (dest IS NULL OR dest = c.dest) LIMIT 1)"
    "), 1 << 62) AS urgent"
    " FROM main.outbox_cursor c WHERE lane > 0), main.outbox_cursor c"
    " WHERE lane = 0)";

int postbag__gauge_open(
    struct gauge *g, struct db *db, const struct postbag_port *port)
{
    int err = port->boot_id(port->ctx, g->boot);

    g->port = port;
    if (err != POSTBAG_OK)
        return postbag__fail(&db->fault, err, "the port has no boot id");
    err = postbag__pressure_prepare(db, &g->fills);
    if (err == POSTBAG_OK)
        err = postbag__prepare(db, &g->oldest, oldest_sql);
    if (err == POSTBAG_OK)
        err = postbag__room_open(&g->room, db, port);
    return err;
}

void postbag__gauge_close(struct gauge *g)
{
    postbag__finish(&g->fills);
    postbag__finish(&g->oldest);
    postbag__room_close(&g->room);
}

static int read_oldest(struct gauge *g, int64_t *age_out)
{
    struct moment now = postbag__moment_now(g->port, g->boot);
    int err = postbag__row(&g->oldest);

    *age_out = err == 1 ? postbag__row_age_ms(&g->oldest, 0, &now) : 0;
    if (err < 0)
        return err;
    postbag__reset(&g->oldest);
    return POSTBAG_OK;
}

int postbag__gauge_read(struct gauge *g, struct postbag_pressure *out)
{
    int err = postbag__pressure_read(&g->fills, out);

    if (err == POSTBAG_OK)
        err = read_oldest(g, &out->oldest_age_ms);
    return err == POSTBAG_OK ? postbag__room_fill(&g->room, out) : err;
}
