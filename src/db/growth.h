/* SPDX-License-Identifier: MIT */
/* Checks that the file can hold the pages that a transaction has added. */
#ifndef POSTBAG_SRC_DB_GROWTH_H
#define POSTBAG_SRC_DB_GROWTH_H

#include "db/db.h"

/* Reads the database's size, including the pages that are only in the WAL. */
POSTBAG_CHECK int postbag__growth_read(struct db *db, int64_t *bytes_out);

/* Call this before the commit, with the size from the transaction's start.  After ENOSPC,
 * roll back. */
POSTBAG_CHECK int postbag__growth_check(
    struct db *db, const struct postbag_port *port, int64_t before_bytes);

#endif
