/* SPDX-License-Identifier: MIT */
/*
 * Measures how full the outbox is: the size and age of the backlog, and the free
 * space on the file system.  Any thread may use it, on a connection of its own.
 *
 * This code is separate from limit_store.c to keep programs small.  A program that
 * only puts messages needs the measurement, but not the SQL with which
 * limit_store.c creates the triggers.
 */
#ifndef POSTBAG_SRC_GAUGE_H
#define POSTBAG_SRC_GAUGE_H

#include "disk/disk.h"
#include "schema/fragments.h"

/*
 * The SQL expressions below are used by the triggers that enforce the size limits,
 * and by the query that measures the backlog.  `in` is a schema prefix, such as
 * "main.".  A trigger needs no prefix.  A query on the application's connection
 * needs one, or it could read a temporary table of the same name.
 */

/* Sums a column of outbox_cursor for each destination, and yields the lowest sum,
 * which is that of the slowest destination. */
#define SETTLED(in, column) \
    "(SELECT min(n) FROM (SELECT sum(" column ") AS n FROM " in \
    "outbox_cursor GROUP BY dest))"

/* The number of rows ever put.  It equals the highest seq in the log, because seqs
 * have no gaps and the newest row is never deleted. */
#define ROWS_PUT(in) "ifnull((SELECT max(seq) FROM " in "outbox), 0)"

#define ROWS_WAIT(in) ROWS_PUT(in) " - " SETTLED(in, "settled_rows")
#define BYTES_WAIT(in) POSTBAG__BYTES_PUT(in) " - " SETTLED(in, "settled_bytes")

/* Returns the part of a limit that bulk messages may use.  The rest is reserved for
 * urgent messages.  That reserve is an eighth of the limit, but at least 1 unless
 * the limit itself is 1. */
int64_t postbag__bulk_part(int64_t limit);

/* Reads the backlog's size in rows and in bytes into *out.  Also sets max_rows,
 * max_bytes, rows_fill and bytes_fill. */
POSTBAG_CHECK int postbag__pressure_read(
    struct db *db, struct postbag_pressure *out);
/* Returns 1 at this fill of a size limit, at half of free_fill, or on an error. */
int postbag__is_filling_up(struct room *room, int per_mille);

struct gauge {
    const struct postbag_port *port;
    struct room room;
    uint8_t boot[16];
};

/* db and port are borrowed. */
POSTBAG_CHECK int postbag__gauge_init(
    struct gauge *g, struct db *db, const struct postbag_port *port);
/* Measures the backlog and the free space.  Sets every field of *out except
 * struct_size. */
POSTBAG_CHECK int postbag__gauge_read(
    struct gauge *g, struct postbag_pressure *out);

#endif
