/* SPDX-License-Identifier: MIT */
/* Setup's folders and database.  Functions return an exit code. */
#ifndef POSTBAG_CLI_SETUP_STORAGE_H
#define POSTBAG_CLI_SETUP_STORAGE_H

#include "ini/config.h"
#include "setup/plan.h"

/* Checks that the file `path` could be created, and prints what to do if not.
 * `flag` is the command-line flag with which the user can choose another
 * path. */
int storage_check(const char *path, const char *flag);

/* If the default database path `db` is in RAM or read-only, replaces it with a
 * path under /data or /srv.  `db` is not changed if the database exists, or if
 * neither folder is persistent and writable. */
void storage_choose_lasting(char db[PATH_MAX]);

/* Returns 1 if the database exists and has messages that wait for a receipt, and
 * otherwise 0. */
int storage_awaits_receipts(const char *db);

/* Sets the plan's max_bytes, inbox_max_bytes and has_long_wal from the free space on
 * the database's disk. */
int storage_set_limits(struct plan *p);

/* Creates the missing folders of the file `path`.  If `owner` is not NULL, that
 * user becomes the owner of the innermost folder in two cases:
 * - The folder is new.
 * - The folder is an empty /var/lib/postbag that belongs to root. */
int storage_make_folders(const char *path, const struct owner *owner);

/* Creates a database that only its owner can access, or adds Postbag's tables to
 * an existing database.  Call this as the user p->owner.  `file` is the planned
 * configuration. */
int storage_make_database(const struct plan *p, const struct config *file);

#endif
