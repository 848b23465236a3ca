/* SPDX-License-Identifier: MIT */
/* Translates SQLite's result codes into Postbag errors, recorded in
 * db->fault. */
#ifndef POSTBAG_SRC_DB_FAULT_H
#define POSTBAG_SRC_DB_FAULT_H

#include "db/handle.h"

/* Returns the error for `rc`; POSTBAG_OK for SQLITE_OK, _ROW and _DONE. */
int postbag__db_fault(struct db *db, int rc);
/* Like postbag__db_fault, for use while opening, when SQLite cannot report the
 * database's path yet. */
int postbag__db_fault_at(struct db *db, int rc, const char *path);
/* Like postbag__db_fault, for the result of the last SQLite call on this
 * connection, even if the application made that call. */
int postbag__db_last(struct db *db);
/*
 * Adds the affected file and the system's reason to db->fault, whose cause must
 * be SQLite's extended code. `errnum` is errno as SQLite left it.
 */
void postbag__db_name_file(struct db *db, const char *path, int errnum);
/* Returns POSTBAG_EIO if the file permissions would not let a new connection
 * write. */
POSTBAG_CHECK int postbag__db_check_access(struct db *db);

#endif
