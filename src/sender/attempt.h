/* SPDX-License-Identifier: MIT */
/*
 * One attempt to send one row.  A row of the log passes these steps in order,
 * and each can end the attempt:
 *
 *   1. There is room in the window, and in the held queue in case of a refusal.
 *   2. The row is reserved (cursor.h), so that no trigger drops it any more.
 *   3. No newer row replaces it (coalescing), and no row of its key is held.
 *   4. It is not suspected of breaking the connection or the process.
 *   5. It is read, and is neither damaged nor expired.
 *   6. Retained values stay in order, and the window of receipts has room.
 *   7. Its topic is not blocked (retry/retry.h).
 *   8. It is on disk, and is transmitted: in a batch, or alone.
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
