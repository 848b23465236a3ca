/* SPDX-License-Identifier: MIT */
/*
 * Checks the database's invariants: the ledger of each destination, and the
 * consistency between tables.  It only reads, and runs on any thread with its
 * own connection.
 */
#ifndef POSTBAG_SRC_VERIFY_H
#define POSTBAG_SRC_VERIFY_H

#include "recovery/verify_rule.h"

/* Runs all checks, and reports each violation to v->finding.  Call this in a
 * read transaction.  Returns OK, an error, or the nonzero result of
 * v->finding. */
POSTBAG_CHECK int postbag__verify(
    struct db *db, const struct postbag_verify *v);

#endif
