/* SPDX-License-Identifier: MIT */
/* The statements with which one table is salvaged, by what its
 * columns are called and what its rows are found by. */
#ifndef POSTBAG_SRC_SALVAGE_SQL_H
#define POSTBAG_SRC_SALVAGE_SQL_H

#include "db/db.h"

/* What the rows of a table are found by.  NOTHING: a column hides each of the
 * rowid's three names. */
enum salvage_by { SALVAGE_BY_ROWID, SALVAGE_BY_KEY, SALVAGE_BY_NOTHING };

struct salvage_sql {
    /* given: both sides, and the table's name on each */
    struct db *from, *to;
    const char *name, *into;
    /* made: */
    int is_unread; /* there is nothing to read from: from->fault says why */
    enum salvage_by by;
    int columns; /* of a row; by rowid the first is that */
    /* from the damaged one: all upwards and downwards (by rowid: from ?1 on),
       the row of a rowid */
    struct stmt up, down, one;
    /* in the new one: put a row; by rowid: take it back, is one there; by key:
       is the row that would be put the last one? */
    struct stmt write, take_back, is_there, is_last;
};

/* OK, also if it is_unread; an error of `to`, or ENOMEM.  Close it in any
 * case. */
POSTBAG_CHECK int postbag__salvage_sql_open(struct salvage_sql *q);
void postbag__salvage_sql_close(struct salvage_sql *q);

#endif
