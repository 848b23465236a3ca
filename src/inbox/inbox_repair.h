/* SPDX-License-Identifier: MIT */
/*
 * Lets an operator requeue or discard commands.  Any thread may call these
 * functions, on its own connection.  Call them in a transaction that was begun
 * with DB_FULL, so that the commit survives a power cut.
 */
#ifndef POSTBAG_SRC_INBOX_REPAIR_H
#define POSTBAG_SRC_INBOX_REPAIR_H

#include "base/moment.h"
#include "db/db.h"
#include "postbag/admin.h"

/* The functions below set *count_out to the number of commands that they changed.
 * A count of zero is not an error. */

/* This leaves out the dead commands that may run only once, since their senders
 * may have replaced or refunded them. */
POSTBAG_CHECK int postbag__inbox_requeue(struct db *db,
    const struct postbag_inbox_choice *which, int64_t *count_out);
/* Discards up to INBOX_DISCARD_ROWS commands, so that the transaction stays short. */
enum { INBOX_DISCARD_ROWS = 256 };
POSTBAG_CHECK int postbag__inbox_discard(struct db *db,
    const struct postbag_inbox_choice *which, const struct moment *now,
    int64_t *count_out);
/* This one only counts: the dead commands that a requeue of `which` leaves out. */
POSTBAG_CHECK int postbag__inbox_count_once(struct db *db,
    const struct postbag_inbox_choice *which, int64_t *count_out);

#endif
