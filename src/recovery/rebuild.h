/* SPDX-License-Identifier: MIT */
/*
 * Replaces a damaged table and its indexes by a copy of the readable rows.  This is
 * needed because SQLite can neither delete nor step over a damaged page.  One such
 * page would stop the relay, the purge and in the end the writers.
 *
 * The table and its indexes get new, empty root pages in sqlite_schema.  Then the
 * rows are inserted again, without firing triggers.  The SQL definitions stay as
 * they are, so SQLite also refills any index that the application has added.
 *
 * The old pages are not freed, because a damaged tree may point to pages of other
 * tables.  They stay unused until a VACUUM.
 *
 * If an interior page of the tree is damaged, all rows below it count as lost.
 *
 * The old rows are read through a second connection, because SQLite refuses to
 * commit a transaction that has read a damaged page.
 */
#ifndef POSTBAG_SRC_REBUILD_H
#define POSTBAG_SRC_REBUILD_H

#include "db/db.h"
#include "outbox/ledger.h"

/* Returns 1 if the table or one of its indexes is damaged, and 0 if not.
 * Returns EIO if a read from storage failed, which may be temporary. */
POSTBAG_CHECK int postbag__table_is_damaged(
    struct db *reader, const char *table);
/* Returns 1 if SQLite's freelist is damaged or cannot be checked, 0 if it is
 * sound, or an error.  Reads the whole file. */
POSTBAG_CHECK int postbag__freelist_is_damaged(struct db *reader);

struct rebuilt {
    struct gaps gaps; /* lost ranges of rowids below `last` */
    /* The highest rowid that was copied. */
    int64_t last;
    int is_end_lost; /* rows after `last` were lost */
};

/* Replaces the table and its indexes by a copy of its readable rows.  `table`
 * must be a Postbag table with a rowid.  Call this in a write transaction of
 * `db`, with triggers and auto-vacuum off, and roll back after an error.  EIO
 * means that a read from storage failed; db->fault has the reason. */
POSTBAG_CHECK int postbag__table_rebuild(
    struct db *db, struct db *reader, const char *table, struct rebuilt *out);

#endif
