/* SPDX-License-Identifier: MIT */
/*
 * Does the database hold what must hold?  The ledger of each
 * destination, and what the tables say of each other.
 * Only reads; any thread, on its own connection.
 */
#ifndef POSTBAG_SRC_VERIFY_H
#define POSTBAG_SRC_VERIFY_H

#include "recovery/verify_rule.h"

/* In a read transaction of the caller.  OK, an error, or what v->finding
 * returned if that is not 0. */
POSTBAG_CHECK int postbag__verify(
    struct db *db, const struct postbag_verify *v);

#endif
