/* SPDX-License-Identifier: MIT */
/* Makes Postbag's tables consistent after a salvage has copied them.  This runs in
 * the same transaction as the copy. */
#ifndef POSTBAG_SRC_SALVAGE_LEDGER_H
#define POSTBAG_SRC_SALVAGE_LEDGER_H

#include "recovery/salvage_copy.h"

/* Deletes invalid rows from the new database, and recomputes its cursors and
 * counters.  Call it while our triggers are dropped. */
POSTBAG_CHECK int postbag__salvage_ledger(struct salvage *s);
/* Records unreadable log rows in outbox_lost.  Call it after the triggers are
 * restored. */
POSTBAG_CHECK int postbag__salvage_note_lost(struct salvage *s);

#endif
