/* SPDX-License-Identifier: MIT */
/*
 * Counts the runs in a row of a command's program that a stop or a crash has interrupted.
 * The program may itself cause those, as one that restarts the relay does.
 *
 * The table inbox_interruption has that number, and the count of attempts for which it
 * holds.  A run is stored as interrupted before it begins.  The first of a series needs no
 * row, since the command's own row shows one crash.  So a healthy program writes nothing.
 *
 * These functions use the caller's transaction.
 */
#ifndef POSTBAG_SRC_INBOX_INTERRUPTIONS_H
#define POSTBAG_SRC_INBOX_INTERRUPTIONS_H

#include "db/db.h"
#include "inbox/inbox_store.h"

enum { MOST_INTERRUPTIONS = 3 };

/* Sets *out to the number of interrupted runs directly before the row's next one. */
POSTBAG_CHECK int postbag__interruptions_read(
    struct db *db, const struct inbox_row *row, int64_t *out);
/* Stores the number that holds after the row's current run. */
POSTBAG_CHECK int postbag__interruptions_store(
    struct db *db, const struct inbox_row *row, int64_t runs);

#endif
