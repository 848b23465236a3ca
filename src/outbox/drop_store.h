/* SPDX-License-Identifier: MIT */
/* Deletes rows from the middle of the log, and records them as lost for every
 * destination. */
#ifndef POSTBAG_SRC_OUTBOX_DROP_STORE_H
#define POSTBAG_SRC_OUTBOX_DROP_STORE_H

#include "db/db.h"
#include "schema/fragments.h"

/* SQL condition: the log row `o` may be dropped.  Two kinds of rows must stay: a
 * row that any relay has reserved for sending, and the newest row, which marks the
 * end of the log. */
#define POSTBAG__MAY_DROP \
    "o.seq < " POSTBAG__LAST_SEQ " AND o.seq > (SELECT max(c.sent_hi)" \
    " FROM outbox_cursor c WHERE c.lane = o.priority)"

/* Deletes these log rows and records them as lost, in the caller's transaction.
 * Skips the rows that fail POSTBAG__MAY_DROP.  `reason` must be one of
 * POSTBAG__LOST_REASONS. */
POSTBAG_CHECK int postbag__drop_rows(
    struct db *db, const int64_t seqs[], int count, const char *reason);

#endif
