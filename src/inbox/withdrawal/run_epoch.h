/* SPDX-License-Identifier: MIT */
/* Keeps a fenced relay's runs (position.h) valid.  Any engine can fence another
 * destination's relay, so this is apart from the code that only a receiving program
 * links. */
#ifndef POSTBAG_SRC_INBOX_RUN_EPOCH_H
#define POSTBAG_SRC_INBOX_RUN_EPOCH_H

#include "db/db.h"
#include "postbag/postbag.h"

/* Call this in a transaction that raises the epoch without a new owner. */
POSTBAG_CHECK int postbag__runs_skip_epoch(struct db *db, const char *dest);

#endif
