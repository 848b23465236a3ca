/* SPDX-License-Identifier: MIT */
/*
 * Schema 2 is schema 1 plus the tables and triggers for receipts.  A database
 * has it only while a destination uses receipts.  Programs that know only
 * schema 1 may go on using it: the triggers protect the rows from them.
 */
#ifndef POSTBAG_SRC_RECEIPT_SCHEMA_H
#define POSTBAG_SRC_RECEIPT_SCHEMA_H

#include "db/db.h"

enum { POSTBAG__SCHEMA_RECEIPTS = 2 };

/* Runs no SQL, so the answer is as of the connection's last query. */
int postbag__has_receipts(struct db *db);

/* Migrate from schema 1 to 2, and back.  In the caller's transaction. */
POSTBAG_CHECK int postbag__receipt_schema_add(struct db *db);
POSTBAG_CHECK int postbag__receipt_schema_remove(struct db *db);

#endif
