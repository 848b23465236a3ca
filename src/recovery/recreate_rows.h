/* SPDX-License-Identifier: MIT */
/* Makes the rows of recreated and remaining tables agree with each other. */
#ifndef POSTBAG_SRC_RECREATE_ROWS_H
#define POSTBAG_SRC_RECREATE_ROWS_H

#include "db/db.h"

/* In the caller's transaction, which must then fix the ledger (ledger.h).
 * tables: the recreated ones, each with a space before and a comma after it.
 * dest: the destination to add if all are lost. */
POSTBAG_CHECK int postbag__recreate_rows(
    struct db *db, const char *tables, const char *dest);

#endif
