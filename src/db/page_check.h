/* SPDX-License-Identifier: MIT */
/* Checks the B-trees and the freelist of a whole file, even if its schema needs
 * functions or collations that only the application has.  The rows' constraints are
 * not checked.
 *
 * PRAGMA quick_check skips the freelist if a view or a virtual table happens to
 * come first in SQLite's hash table, and no SQL lists the free pages.  So this
 * module runs two checks and records which pages each one reads.  Checking
 * sqlite_schema alone walks the freelist, which reveals the free pages.  If the
 * check of all tables then reads one of those, the freelist is damaged. */
#ifndef POSTBAG_SRC_DB_PAGE_CHECK_H
#define POSTBAG_SRC_DB_PAGE_CHECK_H

#include "db/handle.h"

struct page_check {
    /* Called for each finding; may be NULL.  A nonzero result ends the check. */
    int (*finding)(void *ctx, const char *text);
    void *ctx;
    /* If set, the check takes the write lock and removes the views from the
     * schema, in a transaction that it rolls back.  Without views, PRAGMA
     * quick_check covers the freelist, which works even in an encrypted file. */
    int hides_views;
    /* The fields below are the results. */
    /* Set if the freelist is damaged, and also if other damage ended the check
     * early. */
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
