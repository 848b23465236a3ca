/* SPDX-License-Identifier: MIT */
/* Creates the tables, or checks their version.  See docs/database-format.md. */
#ifndef POSTBAG_SRC_SCHEMA_H
#define POSTBAG_SRC_SCHEMA_H

#include "db/db.h"
#include "postbag/admin.h"
#include "schema/ddl.h"
#include "schema/fragments.h"
#include "schema/version.h"

/* Creates the tables in one transaction, unless they exist.  The application's
 * tables are not touched.  If max_payload is 0, the stored limit is kept. */
POSTBAG_CHECK int postbag__schema_ensure(struct db *db, uint32_t max_payload);
/* Like postbag__schema_ensure, but omits the tables of added_tables.h.  The result has only
 * the tables that every outbox must have. */
POSTBAG_CHECK int postbag__schema_minimal(struct db *db, uint32_t max_payload);

/* Returns how many of the optional indexes the database lacks, or an error.  Only
 * a database of an older release lacks any. */
POSTBAG_CHECK int postbag__schema_missing_indexes(struct db *db);
/* Builds those indexes, in a transaction of its own. */
POSTBAG_CHECK int postbag__schema_build_indexes(struct db *db);

/* postbag__schema_begin creates the tables in the empty database that a salvage
 * will fill, and marks that database as unfinished.  Opening the database fails
 * with ESCHEMA until postbag__schema_finish removes the mark. */
POSTBAG_CHECK int postbag__schema_begin(struct db *db);
POSTBAG_CHECK int postbag__schema_finish(struct db *db);

/* Sets a key of outbox_meta, in the caller's transaction. */
POSTBAG_CHECK int postbag__schema_note(
    struct db *db, const char *key, int64_t value);

#define NO_SUCH_DEST "there is no destination of that name"

/* Returns OK if the destination exists, and ENOTFOUND if it does not. */
POSTBAG_CHECK int postbag__schema_find_dest(struct db *db, const char *dest);

#endif
