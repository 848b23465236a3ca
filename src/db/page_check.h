/* SPDX-License-Identifier: MIT */
/* Checks the B-trees and the freelist of a database file for damage.  This works
 * even if the schema needs functions or collations that only the application has.
 * The rows' constraints are not checked.
 *
 * PRAGMA quick_check alone is not enough.  It skips the freelist if a view or a
 * virtual table happens to come first in SQLite's internal list of tables.  So this
 * module runs quick_check twice, and watches which pages SQLite reads:
 * 1. The first run checks only sqlite_schema, and so always walks the freelist.
 *    Its reads show which pages are free.  No SQL statement could list them.
 * 2. The second run checks all tables.  If it reads one of the free pages, a table
 *    uses that page, so the freelist is damaged. */
#ifndef POSTBAG_SRC_DB_PAGE_CHECK_H
#define POSTBAG_SRC_DB_PAGE_CHECK_H

#include "db/handle.h"

struct page_check {
    /* Called for each finding; may be NULL.  A nonzero result ends the check. */
    int (*finding)(void *ctx, const char *text);
    void *ctx;
    /* Set this to check the freelist of an encrypted file, where the default method
     * (see the top of this file) does not work.
     *
     * The check then relies on PRAGMA quick_check alone.  A view or a virtual table
     * could make quick_check skip the freelist, so all of these are first removed
     * from the schema.  The removal takes the write lock, and is rolled back
     * afterwards. */
    int hides_views;
    /* The fields below are the results. */
    /* Set if the freelist is damaged or may be damaged.  For example, other damage
     * may have ended the check before it reached the freelist. */
    int is_freelist_damaged;
    /* The freelist could not be followed, as in an encrypted file. */
    int is_freelist_unread;
};

/* Checks the database file of `db`, through a separate connection.  Returns
 * POSTBAG_OK if the check has run, even if it found damage.  If it could not run,
 * returns an error and sets db->fault.  If check->finding ended it, returns that
 * callback's result. */
POSTBAG_CHECK int postbag__check_pages(struct db *db, struct page_check *check);

#endif
