/* SPDX-License-Identifier: MIT */
/* Setup's folders and database.  Functions return an exit code. */
#ifndef POSTBAG_CLI_SETUP_STORAGE_H
#define POSTBAG_CLI_SETUP_STORAGE_H

#include "setup/plan.h"

/* Checks that we could create the file, and says what to do if not.  flag is the
 * one that names it. */
int storage_check(const char *path, const char *flag);

/* Replaces the default path if it is in RAM or read-only, unless the database
 * exists or no usual folder is better. */
void storage_choose_lasting(char db[PATH_MAX]);

/* Does this database exist, and have receipts switched on?  1 or 0. */
int storage_has_receipts(const char *db);

/* Sets the plan's limits from the free space where its database will be. */
int storage_set_limits(struct plan *p);

/* Creates the missing folders above the file.  If the last one is new and owner
 * is not NULL, it becomes that user's. */
int storage_make_folders(const char *path, const struct owner *owner);

/* Creates a private database, or adds the tables to an existing one.  Call it
 * as the owner. */
int storage_make_database(const struct plan *p);

#endif
