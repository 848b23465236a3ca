/* SPDX-License-Identifier: MIT */
/*
 * Checks the B-trees and the freelist of a whole file, whatever its schema
 * needs.  The rows' constraints are not checked; that is left to the
 * application.
 *
 * PRAGMA quick_check skips the freelist if a view or a virtual table happens to
 * come first in SQLite's hash table, and no SQL lists the free pages.  So the
 * reads of two checks are observed.  The check of sqlite_schema walks the
 * freelist.  The check of all tables must then read no free page.
 */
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
    /* results */
    /* Also set if other damage ended the check early. */
    int is_freelist_damaged;
    /* The freelist could not be followed, as in an encrypted file. */
    int is_freelist_unread;
};

/* Reads the file of db through a connection of its own.  Returns OK even if
 * there are findings, an error with db->fault set, or a nonzero result of
 * `finding`. */
POSTBAG_CHECK int postbag__check_pages(struct db *db, struct page_check *check);

#endif
