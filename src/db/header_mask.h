/* SPDX-License-Identifier: MIT */
/*
 * Switches auto-vacuum off and empties the freelist within a transaction, for the
 * repair of a damaged database.
 *
 * In SQL, both changes would need a VACUUM.  In the file, each change only sets
 * some fields of the header on page 1 to zero.  So this module intercepts the
 * connection's reads of page 1, and shows SQLite zeros in those fields.  When
 * the transaction changes the schema, SQLite writes page 1 back, with the
 * zeros.  This module itself never writes to the file.
 *
 * The result is a valid database.  The formerly free pages, and the pointer-map
 * pages that auto-vacuum needed, remain in the file unused.
 */
#ifndef POSTBAG_SRC_DB_HEADER_MASK_H
#define POSTBAG_SRC_DB_HEADER_MASK_H

#include "db/handle.h"

/* Calls `transact` and returns its result.  `transact` must run one transaction on
 * `db`.  During the call, SQLite sees a header in which auto-vacuum is off.  If
 * drops_freelist is set, that header also shows an empty freelist.
 *
 * `db` must have read the database before, and must have no active statement. */
POSTBAG_CHECK int postbag__with_masked_header(
    struct db *db, int drops_freelist, int (*transact)(void *ctx), void *ctx);

#endif
