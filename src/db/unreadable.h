/* SPDX-License-Identifier: MIT */
/* Recognises database files that our SQLite reports as corrupt, but that may be
 * intact.  For example, the application's own SQLite may be newer, or may encrypt
 * the file. */
#ifndef POSTBAG_SRC_DB_UNREADABLE_H
#define POSTBAG_SRC_DB_UNREADABLE_H

#include "db/handle.h"

/*
 * Call this when db->fault has ECORRUPT. It changes the fault to ESQLITE if the
 * file is encrypted, or if a newer SQLite wrote a schema that ours cannot
 * parse. Returns the fault's code.
 */
int postbag__explain_unreadable(struct db *db);

#endif
