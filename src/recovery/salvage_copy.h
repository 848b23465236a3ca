/* SPDX-License-Identifier: MIT */
/*
 * Declares the state of one salvage, and helpers that copy a table and report
 * the result through the caller's callbacks.
 */
#ifndef POSTBAG_SRC_SALVAGE_COPY_H
#define POSTBAG_SRC_SALVAGE_COPY_H

#include "db/db.h"
#include "postbag/admin.h"
#include "recovery/salvage_table.h"

struct salvage {
    struct db *from; /* opened with postbag__db_open_damaged */
    struct db *to;   /* new and empty */
    const struct postbag_salvage *how;
    struct postbag_salvaged *out;
    int64_t now_ms;
    /* postbag__salvage sets the remaining fields. */

    /* An in-memory database with copies of those damaged tables that the salvage
     * only needs to read, such as sqlite_schema. */
    struct db lines;
    /* In the new sqlite_schema, the entries up to this rowid are Postbag's
     * own. */
    int64_t ours_upto;
    /* Each flag is 1 if its table has lost no row in the salvage. */
    int log_is_whole, cursors_are_whole, held_is_whole, dests_are_whole;
};

/*
 * Copies a table to s->to. If rows are lost, it clears *whole_out, unless that
 * pointer is NULL.
 */
POSTBAG_CHECK int postbag__salvage_copy(
    struct salvage *s, const char *name, int *whole_out);
/* Call this for a table that the caller has copied itself.  It adds the table to
 * the totals, and reports it to the `table` callback.  If rows were lost, it clears
 * *whole_out, unless that pointer is NULL. */
POSTBAG_CHECK int postbag__salvage_count(
    struct salvage *s, const struct salvage_table *t, int *whole_out);
/*
 * Like SQL_RUN, with writable_schema on. It reloads the schema afterwards. The
 * arguments must end with SQL_END.
 */
POSTBAG_CHECK int postbag__salvage_edit_schema(
    struct db *to, const char *sql, ...);
/* Copies the damaged database's table `name` into the table `into` of the
 * in-memory database s->lines.  Its rows do not count in the salvage's
 * totals. */
POSTBAG_CHECK int postbag__salvage_aside(
    struct salvage *s, const char *name, const char *into);
/* Reports a schema object that is not copied. */
POSTBAG_CHECK int postbag__salvage_leave_out(
    struct salvage *s, const char *kind, const char *name, const char *why);

#endif
