/* SPDX-License-Identifier: MIT */
/*
 * The record of which commands a puller may have fetched.  A sender may refund a command
 * on its proof that nothing has, so every doubt voids that proof.  pull/fetches.h has
 * the puller's part.
 *
 * The relay keeps a row in the table inbox_fetch for each consumer without a handler.
 * It says that no command after the arrival `upto` has been fetched.  The clients and
 * plain SQL record nothing.  So `upto` is NULL until a puller that does record has
 * polled, and then starts at the inbox's newest command.
 *
 * The row counts only while all of these hold:
 * - `boot` is this boot.  A fetch is not synced, so a power cut can undo its record.
 * - `epoch` is that of the lease of `dest`.  Each relay carries it over, and the pullers
 *   of release 0.13.0 depend on that.
 * - `token` is the content of the file <db>-fetches.  A puller that cannot commit its
 *   fetch empties that file, which needs neither the write lock nor free space.
 * - The command was not in a restored database (schema/restored.h).
 *
 * Nothing can notice a puller that records nothing and serves the same consumer.
 */
#ifndef POSTBAG_SRC_INBOX_FETCH_RECORD_H
#define POSTBAG_SRC_INBOX_FETCH_RECORD_H

#include "db/db.h"
#include "inbox/consumers.h"
#include "outbox/lease.h"

#define FETCH_SUFFIX "-fetches"
enum {
    FETCH_PATH_BYTES = DB_PATH_BYTES + sizeof(FETCH_SUFFIX),
    FETCH_TOKEN_BYTES = 16
};

/* SQL that is true if the row of inbox_fetch is from this boot and this lease. */
#define FETCH_IS_CURRENT(this_boot) \
    "inbox_fetch.boot = " this_boot " AND inbox_fetch.epoch =" \
    " (SELECT epoch FROM main.outbox_dest WHERE name = inbox_fetch.dest)"

/* Only a relay creates the table, because a new table ends its run (position.h). */
static inline int fetch_record_exists(struct db *db)
{
    return postbag__has_column(db, "inbox_fetch", "upto");
}

void postbag__fetch_record_path(
    const struct db *db, char out[FETCH_PATH_BYTES]);

/* Returns 1, 0 if the file is missing or empty, or an error if it cannot be read. */
int postbag__fetch_record_token(const struct db *db,
    const struct postbag_port *port, uint8_t out[FETCH_TOKEN_BYTES]);

/* Carries the rows over to a lease that has just been acquired, and adds those that are
 * missing.  Call this in a transaction. */
POSTBAG_CHECK int postbag__fetch_record_open(
    const struct lease *l, const struct consumers *c);

enum fetch_verdict {
    FETCH_UNRECORDED, /* no puller of the consumer is known to record */
    FETCH_POSSIBLE,
    FETCH_EXCLUDED
};

/* Has a puller fetched the command?  Returns a fetch_verdict, or an error. */
POSTBAG_CHECK int postbag__fetch_record_judge(struct db *db,
    const struct postbag_port *port, const uint8_t *boot, int64_t arrival);

#endif
