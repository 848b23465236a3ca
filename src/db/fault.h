/* SPDX-License-Identifier: MIT */
/* Translates SQLite's result codes into Postbag errors, recorded in
 * db->fault. */
#ifndef POSTBAG_SRC_DB_FAULT_H
#define POSTBAG_SRC_DB_FAULT_H

#include "db/handle.h"

/* Returns the error for `rc`; POSTBAG_OK for SQLITE_OK, _ROW and _DONE. */
int postbag__db_fault(struct db *db, int rc);
/* The same while opening, when SQLite cannot report the path yet. */
int postbag__db_fault_at(struct db *db, int rc, const char *path);
/* The same for the connection's last call, including the application's. */
int postbag__db_last(struct db *db);
/*
 * Adds the affected file and the system's reason to db->fault, whose cause must
 * be SQLite's extended code. `errnum` is errno as SQLite left it.
 */
void postbag__db_name_file(struct db *db, const char *path, int errnum);
/* EIO if a new connection would not be allowed to write. */
POSTBAG_CHECK int postbag__db_check_access(struct db *db);

#endif
