/* SPDX-License-Identifier: MIT */
/*
 * A migration has three steps: expand, backfill, contract.  Programs of both
 * versions use the tables meanwhile, because a device may boot its old firmware
 * again.  Each step holds the write lock, so its cost must not grow with the
 * backlog.  Rules for writing one:
 *
 * - No CREATE INDEX on a table that may be long, and no DROP COLUMN.  Add only
 *   nullable columns without a default or CHECK.
 * - A trigger fills the rows that the old version writes.  The new version must
 *   work before the backfill ends, and without the contract step.
 * - Add no column to outbox_meta or outbox_sum.  Change no trigger that options
 *   rewrite: the old version would restore its own text.
 */
#ifndef POSTBAG_SRC_MIGRATIONS_H
#define POSTBAG_SRC_MIGRATIONS_H

#include "db/db.h"
#include "schema/migration_count.h"

struct migration {
    /* Add what older versions do not notice: nullable columns, tables, and
       triggers that fill them in the rows that these write. */
    int (*expand)(struct db *db);
    /* One statement that fills the first row whose key is above ?1 (0 at
       first), and gives its key and its bytes; no row: all are filled.  It may
       meet one that is filled already. */
    const char *fill;
    /* Statements that take away what only older versions need. */
    const char *contract;
};

/* The migration to a version, from 1 up to postbag__migration_count. */
const struct migration *postbag__migration(int64_t to);

#endif
