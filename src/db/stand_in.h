/* SPDX-License-Identifier: MIT */
/*
 * Stand-ins for the collations and functions that only the application has.
 * They let SQLite compile a statement that scans a B-tree.  Their results mean
 * nothing, so a connection that has them must not write or search by key.
 */
#ifndef POSTBAG_SRC_DB_STAND_IN_H
#define POSTBAG_SRC_DB_STAND_IN_H

#include "db/statement.h"

void postbag__stand_in_collations(struct db *reader);
/* Like postbag__stmt_open, but first defines each unknown collation and SQL
 * function that the statement needs as a dummy.  Such a function returns NULL. */
POSTBAG_CHECK int postbag__open_with_stand_ins(
    struct db *reader, struct stmt *out, const char *sql);

/* Accepts double-quoted strings, which a build of SQLite may refuse. */
void postbag__accept_quoted_strings(struct db *db);

/* Adds the collations postbag_append_0 (for ASC) and postbag_append_1 (DESC).
 * Under them, a new text sorts after every entry of a B-tree. */
POSTBAG_CHECK int postbag__add_append_collations(struct db *db);

/* Lets this connection see the B-tree at `root` as the table that `create`
 * defines, until it reloads the schema; see SQLite's "Imposter Tables".  The
 * file is not changed.  An SQLite built as UNTESTABLE defines no table. */
POSTBAG_CHECK int postbag__define_imposter(
    struct db *db, int64_t root, const char *create);

#endif
