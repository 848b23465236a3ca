/* SPDX-License-Identifier: MIT */
/* Checks the B-trees and the freelist of a whole file, even if its schema needs
 * functions or collations that only the application has.  The rows' constraints are
 * not checked.
 *
 * PRAGMA quick_check skips the freelist if a view or a virtual table happens to
 * come first in SQLite's hash table, and no SQL lists the free pages.  So this
 * module observes which pages two checks read.  The check of sqlite_schema walks
 * the freelist.  The check of all tables must then read no free page. */
#ifndef POSTBAG_SRC_DB_PAGE_CHECK_H
#define POSTBAG_SRC_DB_PAGE_CHECK_H

#include "db/handle.h"

struct page_check {
    /* Called for each finding; may be NULL.  A nonzero result ends the check. */
    int (*finding)(void *ctx, const char *text);
    void *ctx;
    /* If set, the check takes the write lock, and hides the views in a
     * transaction that it rolls back. SQLite then checks the freelist itself,
     * even in an encrypted file. */
    int hides_views;
    /* The fields below are the results. */
    /* Set if the freelist is damaged, and also if other damage ended the check
     * early. */
    int is_freelist_damaged;
    /* The freelist could not be followed, as in an encrypted file. */
    int is_freelist_unread;
};

/* Checks the database file of `db`, through a separate connection.  Returns
 * POSTBAG_OK even if damage is found.  Otherwise it returns an error, with
 * db->fault set, or the nonzero result of check->finding. */
POSTBAG_CHECK int postbag__check_pages(struct db *db, struct page_check *check);

#endif
