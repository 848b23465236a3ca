/* SPDX-License-Identifier: MIT */
/* How full the outbox is.  Apart from limit_store.c, so that a program that
 * only puts does not link the texts of the triggers. */
#ifndef POSTBAG_SRC_PRESSURE_STORE_H
#define POSTBAG_SRC_PRESSURE_STORE_H

#include "db/db.h"
#include "postbag/stats.h"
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

/* The query for postbag__pressure_read; finalize it. */
POSTBAG_CHECK int postbag__pressure_prepare(struct db *db, struct stmt *s);

/* Fill all but struct_size. */
POSTBAG_CHECK int postbag__pressure_read(
    struct stmt *s, struct postbag_pressure *out);

#endif
