/* SPDX-License-Identifier: MIT */
/* Translates SQLite's result codes into Postbag errors, recorded in
 * db->fault. */
#ifndef POSTBAG_SRC_DB_FAULT_H
#define POSTBAG_SRC_DB_FAULT_H

#include "db/handle.h"

/* Returns the Postbag error for SQLite's result code `rc`.  SQLITE_OK, SQLITE_ROW
 * and SQLITE_DONE give POSTBAG_OK. */
int postbag__db_fault(struct db *db, int rc);
/* Like postbag__db_fault, for use while opening, when SQLite cannot report the
 * database's path yet. */
int postbag__db_fault_at(struct db *db, int rc, const char *path);
/* Like postbag__db_fault, for the result of the last SQLite call on this
 * connection, even if the application made that call. */
int postbag__db_last(struct db *db);
/* Returns 1 if that last call, or the one that gave `err`, has met damage.  "Not a
 * database" does not count, because an ATTACH says that of another file. */
int postbag__db_has_met_damage(struct db *db, int err);
/*
 * Adds the affected file's name and the operating system's reason to db->fault.
 * The fault's `cause` must already be SQLite's extended result code.  `errnum` is
 * errno as SQLite left it.
 */
void postbag__db_name_file(struct db *db, const char *path, int errnum);
/* Returns POSTBAG_EIO if the file permissions would not let a new connection
 * write. */
POSTBAG_CHECK int postbag__db_check_access(struct db *db);

/* Passes on the result of a call on the connection `from`.  If `err` is an error,
 * this copies that connection's fault to `db` and returns its code. */
int postbag__db_pass(struct db *db, const struct db *from, int err);

#endif
