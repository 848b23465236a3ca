/* SPDX-License-Identifier: MIT */
/*
 * Switches auto-vacuum off and empties the freelist, as part of a transaction.
 *
 * In SQL, both changes would need a VACUUM.  But both depend only on fields of the
 * file's header, on page 1.  So this module intercepts the connection's reads of
 * page 1, and returns those fields as zero.  A transaction that changes the schema
 * then writes page 1 back, with the zeros.  The result is a valid database in
 * which the pointer maps and the formerly free pages are unused.  Nothing is
 * written outside SQLite.
 */
#ifndef POSTBAG_SRC_DB_HEADER_MASK_H
#define POSTBAG_SRC_DB_HEADER_MASK_H

#include "db/handle.h"

/* Calls `transact`, which must run one transaction on `db`, and returns its result.
 * During the call the file's header reads as if auto-vacuum were off and, with
 * drops_freelist, as if the freelist were empty.  `db` must have read the database
 * before, and must have no active statement. */
POSTBAG_CHECK int postbag__with_masked_header(
    struct db *db, int drops_freelist, int (*transact)(void *ctx), void *ctx);

#endif
