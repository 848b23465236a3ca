/* SPDX-License-Identifier: MIT */
/*
 * The state of one salvage, and the copy of a table with its report to the
 * caller.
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
    /* Set by postbag__salvage: */
    struct db lines;   /* in memory, for tables that are only inspected */
    int64_t ours_upto; /* last rowid of our own entries in the new schema */
    /* Each is set if its table has lost no row. */
    int log_is_whole, cursors_are_whole, held_is_whole, dests_are_whole;
};

/*
 * Copies a table to s->to. If rows are lost, it clears *whole_out, unless that
 * pointer is NULL.
 */
POSTBAG_CHECK int postbag__salvage_copy(
    struct salvage *s, const char *name, int *whole_out);
/* Counts and reports a table that the caller has copied. */
POSTBAG_CHECK int postbag__salvage_count(
    struct salvage *s, const struct salvage_table *t, int *whole_out);
/*
 * Like SQL_RUN, with writable_schema on. It reloads the schema afterwards. The
 * arguments must end with SQL_END.
 */
POSTBAG_CHECK int postbag__salvage_edit_schema(
    struct db *to, const char *sql, ...);
/* Copies a table to s->lines.  Its rows are not counted. */
POSTBAG_CHECK int postbag__salvage_aside(
    struct salvage *s, const char *name, const char *into);
/* Reports a schema object that is not copied. */
POSTBAG_CHECK int postbag__salvage_leave_out(
    struct salvage *s, const char *kind, const char *name, const char *why);

#endif
