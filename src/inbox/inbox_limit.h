/* SPDX-License-Identifier: MIT */
/* The size of the inbox, and its limits.  The limits apply to unfinished rows
 * (due, deferred or claimed), and to replies that wait for room in the outbox.
 * Table inbox_sum holds the counters, and the triggers of schema/ddl.c maintain
 * them.  Done commands have a separate limit, or their remembered ids would fill
 * the inbox. */
#ifndef POSTBAG_SRC_INBOX_LIMIT_H
#define POSTBAG_SRC_INBOX_LIMIT_H

#include "db/db.h"

struct inbox_fill {
    /* Unfinished commands, and replies that wait for the outbox. */
    int64_t rows;
    int64_t bytes;     /* of their payloads and headers */
    int64_t max_rows;  /* 0: no limit */
    int64_t max_bytes; /* 0: no limit */
    int64_t done_rows;
    int64_t forgotten; /* done rows deleted before inbox_keep_s */
};

/* Does table inbox_reply exist?  This uses the schema as the connection last
 * loaded it. */
int postbag__has_kept_table(struct db *db);
/* Adds to *to the rows and bytes of the kept replies, which wait in table
 * inbox_reply for room in the outbox. */
POSTBAG_CHECK int postbag__add_kept_replies(
    struct db *db, struct inbox_fill *to);

POSTBAG_CHECK int postbag__inbox_fill(struct db *db, struct inbox_fill *out);

/* Store the options inbox_max_rows and inbox_max_bytes.  0 keeps the stored
 * limit, and POSTBAG__NO_LIMIT (limit_store.h) removes it.  Uses a transaction
 * of its own, and writes only if a limit changes.  On success, *was and *now
 * hold the old and the new values. */
POSTBAG_CHECK int postbag__inbox_limits_take(struct db *db, uint32_t max_rows,
    uint32_t max_bytes, struct inbox_fill *was, struct inbox_fill *now);

#endif
