/* SPDX-License-Identifier: MIT */
/*
 * Lets a connection read tables and indexes that use the application's own
 * collations or SQL functions.  Postbag does not have those, so it defines dummies,
 * or "stand-ins", with the same names.  SQLite can then compile a statement that
 * scans such a B-tree.
 *
 * The stand-ins give meaningless results.  So a connection that has them must not
 * write, and must not search by key.
 */
#ifndef POSTBAG_SRC_DB_STAND_IN_H
#define POSTBAG_SRC_DB_STAND_IN_H

#include "db/statement.h"

void postbag__stand_in_collations(struct db *reader);
/* Like postbag__stmt_open, but defines a stand-in for each unknown collation or SQL
 * function that the statement needs.  A stand-in function returns NULL. */
POSTBAG_CHECK int postbag__open_with_stand_ins(
    struct db *reader, struct stmt *out, const char *sql);

/* Makes the connection accept double-quoted string literals, which some builds
 * of SQLite refuse by default. */
void postbag__accept_quoted_strings(struct db *db);

/* Adds the collations postbag_append_0 (for ASC) and postbag_append_1 (for
 * DESC).  They sort each new text after all existing entries, so that every
 * insert appends to the B-tree. */
POSTBAG_CHECK int postbag__add_append_collations(struct db *db);

/* Lets this connection read and write the B-tree at page `root` as the table
 * that the statement `create` defines.  SQLite calls that an "imposter table".
 * The definition is not stored in the file, and lasts until the connection
 * reloads its schema.  If SQLite was built with SQLITE_UNTESTABLE, no table is
 * defined. */
POSTBAG_CHECK int postbag__define_imposter(
    struct db *db, int64_t root, const char *create);

#endif
