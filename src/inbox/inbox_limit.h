/* SPDX-License-Identifier: MIT */
/* Measures the size of the inbox, and stores its limits.
 *
 * The limits apply to unfinished commands (due, deferred or claimed), and to
 * replies that wait for room in the outbox.  Done commands stay in the inbox so
 * that their ids are remembered.  They have a separate limit, so that they do not
 * crowd out new commands.
 *
 * The sizes are kept in table inbox_sum, which the triggers of schema/ddl.c
 * update. */
#ifndef POSTBAG_SRC_INBOX_LIMIT_H
#define POSTBAG_SRC_INBOX_LIMIT_H

#include "db/db.h"

struct inbox_fill {
    /* Unfinished commands, and replies that wait for the outbox. */
    int64_t rows;
    int64_t bytes;     /* size of those rows' payloads and headers */
    int64_t max_rows;  /* 0: no limit */
    int64_t max_bytes; /* 0: no limit */
    int64_t done_rows;
    /* The number of done rows that were deleted before inbox_keep_s had passed. */
    int64_t forgotten;
};

/* Returns 1 if the table inbox_reply exists.  It checks the connection's cached
 * schema, without reloading it. */
int postbag__has_kept_table(struct db *db);
/* Counts the replies that wait in table inbox_reply for room in the outbox.  Their
 * rows and bytes are added to *to. */
POSTBAG_CHECK int postbag__add_kept_replies(
    struct db *db, struct inbox_fill *to);

POSTBAG_CHECK int postbag__inbox_fill(struct db *db, struct inbox_fill *out);

/* Stores the options inbox_max_rows and inbox_max_bytes.  Pass 0 to keep a stored
 * limit, or POSTBAG__NO_LIMIT (limit_store.h) to remove the limit.  The function
 * writes only if a limit changes, and uses its own transaction.  On success, *was
 * holds the old values and *now the new ones. */
POSTBAG_CHECK int postbag__inbox_limits_take(struct db *db, uint32_t max_rows,
    uint32_t max_bytes, struct inbox_fill *was, struct inbox_fill *now);

#endif
