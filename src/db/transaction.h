/* SPDX-License-Identifier: MIT */
/* Begins and ends transactions.  Also prevents a command handler from beginning or
 * ending one. */
#ifndef POSTBAG_SRC_DB_TRANSACTION_H
#define POSTBAG_SRC_DB_TRANSACTION_H

#include "db/handle.h"

/* postbag__begin rests if that is due (rest.h), and runs BEGIN IMMEDIATE.  If
 * postbag__commit fails, it leaves no transaction open.  After EIO, it is unknown
 * whether the changes were committed.  After any other error, they were rolled
 * back. */
POSTBAG_CHECK int postbag__begin(struct db *db, enum db_sync sync);
POSTBAG_CHECK int postbag__commit(struct db *db);
/* Runs BEGIN IMMEDIATE, without a rest and at the connection's own sync level. */
POSTBAG_CHECK int postbag__begin_now(struct db *db);
void postbag__rollback(struct db *db);
/* Commits if err is POSTBAG_OK; else rolls back and returns err. */
POSTBAG_CHECK int postbag__db_end(struct db *db, int err);
/*
 * Prepares ROLLBACK in advance, so that a rollback works when memory runs out.
 * This is done when a connection is opened.  Call this function again after
 * anything that expires prepared statements: DDL, a new authorizer or
 * sqlite3_db_config.
 */
POSTBAG_CHECK int postbag__rollback_prepare(struct db *db);
int postbag__in_transaction(const struct db *db);

/* While *denied is nonzero, the connection refuses every commit.  It also refuses
 * the statements BEGIN, COMMIT, ROLLBACK, SAVEPOINT and ATTACH, and PRAGMAs with a
 * lasting effect.  `denied` must stay valid until the connection is closed. */
void postbag__deny_transactions(struct db *db, const int *denied);

#endif
