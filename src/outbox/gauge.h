/* SPDX-License-Identifier: MIT */
/*
 * Measures how full the outbox is: what waits and for how long, and the free
 * space on the file system.  This is apart from limit_store.c, so that a program
 * that only puts does not link the texts of the triggers.  Any thread, on its own
 * connection.
 */
#ifndef POSTBAG_SRC_GAUGE_H
#define POSTBAG_SRC_GAUGE_H

#include "disk/disk.h"
#include "schema/fragments.h"

/*
 * Terms of the trigger and of the query for how full it is.  `in` is the
 * schema: a trigger names none and stays in its own, a query on the
 * application's connection must not meet its temporary tables.
 */

/* The fewest that a destination has settled. */
#define SETTLED(in, column) \
    "(SELECT min(n) FROM (SELECT sum(" column ") AS n FROM " in \
    "outbox_cursor GROUP BY dest))"

/* Rows put: the log is dense, and its newest row always there. */
#define ROWS_PUT(in) "ifnull((SELECT max(seq) FROM " in "outbox), 0)"

#define ROWS_WAIT(in) ROWS_PUT(in) " - " SETTLED(in, "settled_rows")
#define BYTES_WAIT(in) POSTBAG__BYTES_PUT(in) " - " SETTLED(in, "settled_bytes")

/* What of a limit bulk may take: it leaves an eighth, and at least one, to what
 * is urgent. */
int64_t postbag__bulk_part(int64_t limit);

/* Fills in the waiting rows and bytes, their limits and their fills. */
POSTBAG_CHECK int postbag__pressure_read(
    struct db *db, struct postbag_pressure *out);

struct gauge {
    const struct postbag_port *port;
    struct room room;
    uint8_t boot[16];
};

/* db and port are borrowed. */
POSTBAG_CHECK int postbag__gauge_init(
    struct gauge *g, struct db *db, const struct postbag_port *port);
/* Fills in everything but struct_size. */
POSTBAG_CHECK int postbag__gauge_read(
    struct gauge *g, struct postbag_pressure *out);

#endif
