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

/* 1: the table or one of its indexes is damaged; 0: sound.  EIO: the storage
 * failed to read, which may pass. */
POSTBAG_CHECK int postbag__table_is_damaged(
    struct db *reader, const char *table);
/* The same for the list of free pages; 1 also if it cannot be checked.  Reads
 * the whole file. */
POSTBAG_CHECK int postbag__freelist_is_damaged(struct db *reader);

struct rebuilt {
    struct gaps gaps; /* of rowids, below `last` */
    int64_t last;     /* highest rowid that was copied; 0: none */
    int is_end_lost;  /* there were rows after it */
};

/* In a write transaction of db, with triggers and auto-vacuum off, which the
 * caller must roll back after an error.  table: one of ours, with a rowid.  EIO
 * as above; db->fault says why. */
POSTBAG_CHECK int postbag__table_rebuild(
    struct db *db, struct db *reader, const char *table, struct rebuilt *out);

#endif
