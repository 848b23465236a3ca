/* SPDX-License-Identifier: MIT */
/*
 * The tables that were added to schema 1 after its release.  A new database has them all,
 * and an older one gets them from `init`, `migrate` or the relay's start.
 *
 * That step fails while the disk is full, and no read-only command takes it.  So code that
 * starts the relay, drains the outbox or inbox, only reads, or runs in a client must not
 * assume these tables.  It tests for one, and creates just the one that it writes.  All
 * other code calls postbag__tables_add or postbag__tables_complete first.
 */
#ifndef POSTBAG_SRC_SCHEMA_ADDED_TABLES_H
#define POSTBAG_SRC_SCHEMA_ADDED_TABLES_H

#include "db/db.h"

/* Returns 1 if a table is missing, 0, or an error. */
POSTBAG_CHECK int postbag__tables_are_missing(struct db *db);

/* Creates the tables of a new database, in the caller's transaction. */
POSTBAG_CHECK int postbag__tables_create(struct db *db);

/* Creates the missing tables in the caller's transaction, which must have no open query.
 * The relay's runs (inbox/withdrawal/position.h) still count afterwards. */
POSTBAG_CHECK int postbag__tables_add(struct db *db);

/* Like postbag__tables_add, but in a transaction of its own.  It takes no lock if no table
 * is missing.  It fails if the disk is nearly full, or if the freelist is damaged. */
POSTBAG_CHECK int postbag__tables_complete(
    struct db *db, const struct postbag_port *port);

/* Like postbag__tables_complete, but ignores a failure, since a database that is full, busy
 * or damaged must still open.  It leaves a large database with free pages as it is. */
void postbag__tables_upgrade(struct db *db, const struct postbag_port *port);

/* Raises SQLite's schema_version to a value that is fit for runs.  The runs of `version`
 * get that value, and all others are deleted. */
POSTBAG_CHECK int postbag__runs_carry_over(struct db *db, int64_t version);

/* Call these two around a change of the schema that does not concern the inbox, in the same
 * transaction and without an open query.  The relay's runs then still count, unless the disk
 * is nearly full. */
POSTBAG_CHECK int postbag__runs_version(struct db *db, int64_t *version_out);
POSTBAG_CHECK int postbag__runs_keep(
    struct db *db, const struct postbag_port *port, int64_t version);

#endif
