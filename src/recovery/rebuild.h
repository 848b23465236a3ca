/* SPDX-License-Identifier: MIT */
/*
 * Replaces a damaged table and its indexes by a copy of the readable rows.
 *
 * SQLite can neither delete nor step over a damaged page, so one such page
 * would stop the relay, the purge and in the end the writers.  The table and its
 * indexes get empty root pages in sqlite_schema, and the rows are inserted
 * again.  No definition is parsed or changed, so the application's indexes are
 * filled like ours.  The old pages are not freed, since a damaged tree may
 * point to pages of other tables: they stay unused until a VACUUM.
 *
 * A damaged interior page hides all rows below it, and they count as lost.  No
 * trigger fires during the copy.
 *
 * The damaged table is read through a second connection, because SQLite lets
 * no transaction commit that has met a damaged page.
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
    /* The ranges of rowids that were lost, up to the field `last`. */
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
