/* SPDX-License-Identifier: MIT */
/* Calls to the system that the port lacks.  They go through SQLite's default VFS. */
#ifndef POSTBAG_SRC_DB_SYSTEM_H
#define POSTBAG_SRC_DB_SYSTEM_H

void postbag__system_sleep(int ms);

/* Tries to delete a small file that is not a database. */
void postbag__system_delete(const char *path);

#endif
