/* SPDX-License-Identifier: MIT */
/*
 * Makes one attempt to send one row.  A row of the log goes through these steps in
 * order, and any of them can end the attempt:
 *
 *   1. Check that the send window has room.  The held queue must have room too,
 *      in case the broker refuses the row.
 *   2. Reserve the row (cursor.h), so that no trigger can drop it any more.
 *   3. Drop the row if a newer one replaces it (coalescing).  Keep it back if an
 *      older row of its key is held.
 *   4. Set the row aside if it is a suspect.
 *   5. Read the row, and drop it if it is damaged or expired.
 *   6. Wait if a newer retained value of its topic is in flight, or if too many
 *      messages are unconfirmed (option receipt_window).
 *   7. Wait if the broker keeps refusing its topic (retry/retry.h).
 *   8. Make sure that the row is on disk, and transmit it, alone or in a batch.
 */
#ifndef POSTBAG_SRC_SENDER_ATTEMPT_H
#define POSTBAG_SRC_SENDER_ATTEMPT_H

#include "sender/parts.h"

/* These return an attempt_result (flow.h) or an error. */
POSTBAG_CHECK int postbag__attempt_log_row(
    struct sender *s, const struct turn *t, struct entry *e);
POSTBAG_CHECK int postbag__attempt_held_row(
    struct sender *s, const struct turn *t, struct row *row);

#endif
