/* SPDX-License-Identifier: MIT */
/* SQL for a refused backlog in outbox_held.  See held_state.h. */
#ifndef POSTBAG_SRC_OUTBOX_PARKED_STORE_H
#define POSTBAG_SRC_OUTBOX_PARKED_STORE_H

#include "outbox/held_store.h"

/* The first and last parked row of a lane; 0: none. */
POSTBAG_CHECK int postbag__parked_range(
    const struct dest *d, int lane, int64_t *first, int64_t *last);
/* How many refused rows wait for a retry, or have died since this wall time?
 * Returns at most `most`, and that if one is parked; or an error. */
POSTBAG_CHECK int postbag__count_refused(
    const struct dest *d, int most, int64_t since_ms);
/* The oldest bulk or urgent row after *seq that is neither dead nor a replay, and which the
 * saved cursor has passed: 1, 0 or an error. */
POSTBAG_CHECK int postbag__oldest_waiting(
    const struct dest *d, int is_urgent, int64_t *seq);
/* About how much of the file a held row takes beyond its topic and payload,
 * judged by the newest ones. */
POSTBAG_CHECK int postbag__held_row_overhead(
    const struct dest *d, int64_t page_size, int64_t *out);

#endif
