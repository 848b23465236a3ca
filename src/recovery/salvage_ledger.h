/* SPDX-License-Identifier: MIT */
/* Makes our salvaged tables consistent, in the transaction of the copy. */
#ifndef POSTBAG_SRC_SALVAGE_LEDGER_H
#define POSTBAG_SRC_SALVAGE_LEDGER_H

#include "recovery/salvage_copy.h"

/* While our triggers are dropped: deletes invalid rows and recounts. */
POSTBAG_CHECK int postbag__salvage_ledger(struct salvage *s);
/* With the triggers restored: records unreadable log rows in outbox_lost. */
POSTBAG_CHECK int postbag__salvage_note_lost(struct salvage *s);

#endif
