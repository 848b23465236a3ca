/* SPDX-License-Identifier: MIT */
/* Begins and ends transactions, and keeps a command handler from doing so. */
#ifndef POSTBAG_SRC_DB_TRANSACTION_H
#define POSTBAG_SRC_DB_TRANSACTION_H

#include "db/handle.h"

/* Transactions are always IMMEDIATE.  A failed commit has rolled back, except
 * that after EIO the outcome is unknown.  Either way the transaction is
 * over. */
POSTBAG_CHECK int postbag__begin(struct db *db, enum db_sync sync);
POSTBAG_CHECK int postbag__commit(struct db *db);
void postbag__rollback(struct db *db);
/* Commits if err is POSTBAG_OK; else rolls back and returns err. */
POSTBAG_CHECK int postbag__db_end(struct db *db, int err);
/*
 * Prepares ROLLBACK in advance, so that it works when memory runs out. Opening
 * a connection calls this. Call it again after DDL, a new authorizer or
 * sqlite3_db_config, all of which expire statements.
 */
POSTBAG_CHECK int postbag__rollback_prepare(struct db *db);
int postbag__in_transaction(const struct db *db);

/* While *denied is not 0, refuses BEGIN, COMMIT, ROLLBACK, SAVEPOINT, ATTACH
 * and lasting PRAGMAs, and lets nothing commit.  `denied` is borrowed until
 * close. */
void postbag__deny_transactions(struct db *db, const int *denied);

#endif
