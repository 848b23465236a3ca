/* SPDX-License-Identifier: MIT */
/*
 * Copies a table or index without evaluating its SQL definition.  Evaluating it may
 * need a collation or function that only the application has.
 *
 * First the stored values are copied into a plain table with the same record
 * layout, in the order of the old B-tree.  Then the definition of that plain table
 * in sqlite_schema is replaced with the original definition.
 */
#ifndef POSTBAG_SRC_SALVAGE_OPAQUE_H
#define POSTBAG_SRC_SALVAGE_OPAQUE_H

#include "recovery/salvage_copy.h"

/* Returns 1 if the table or index `name` must be copied without evaluating its
 * definition, 0 if not, or ENOMEM.  Such a copy is needed if our SQLite and the
 * application's SQLite might get different results.  For example, the application
 * may have replaced the function lower(), which an index uses. */
POSTBAG_CHECK int postbag__salvage_is_opaque(
    struct salvage *s, const char *name);

/* The next two functions copy an object without evaluating its definition.  If
 * that is impossible, they return ENOTFOUND and leave nothing behind. */

/*
 * Copies a table and the indexes of its constraints. Clears *whole_out if rows
 * are lost.
 */
POSTBAG_CHECK int postbag__salvage_opaque_table(
    struct salvage *s, const char *name, int *whole_out);
/* Copies an index, without the entries of lost rows. Copy its table first. */
POSTBAG_CHECK int postbag__salvage_opaque_index(
    struct salvage *s, const char *name);

#endif
