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
 * tables are not touched.  max_payload 0 keeps the stored value. */
POSTBAG_CHECK int postbag__schema_ensure(struct db *db, uint32_t max_payload);

/* The same for the empty target of a salvage.  Until postbag__schema_finish it
 * is marked as unfinished, and opening it fails with ESCHEMA. */
POSTBAG_CHECK int postbag__schema_begin(struct db *db);
POSTBAG_CHECK int postbag__schema_finish(struct db *db);

/* Sets a key of outbox_meta, in the caller's transaction. */
POSTBAG_CHECK int postbag__schema_note(
    struct db *db, const char *key, int64_t value);

/* ENOTFOUND if the destination does not exist. */
POSTBAG_CHECK int postbag__schema_find_dest(struct db *db, const char *dest);

#endif
