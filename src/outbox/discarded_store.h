/* SPDX-License-Identifier: MIT */
/*
 * Remembers which rows of the log an operator has discarded, so that no resend or
 * replay sends them.  outbox_lost cannot, because it has a limited number of entries.
 *
 * The optional table outbox_discarded lists ranges of seqs until they are purged.
 * A range becomes void if the log gets a new stream id, because its seqs may then
 * belong to other messages.
 */
#ifndef POSTBAG_SRC_OUTBOX_DISCARDED_STORE_H
#define POSTBAG_SRC_OUTBOX_DISCARDED_STORE_H

#include "outbox/dest.h"
#include "schema/meta_keys.h"

#define CURRENT_STREAM \
    "(SELECT value FROM outbox_meta WHERE key = '" META_STREAM "')"
/* SQL condition: this seq was discarded for the destination ?1. */
#define WAS_DISCARDED(seq) \
    "((SELECT lo <= " seq " FROM outbox_discarded WHERE dest = ?1" \
    " AND hi >= " seq " AND stream = " CURRENT_STREAM " ORDER BY hi) IS 1)"

int postbag__has_discarded(struct db *db);
/* Creates the table, unless it exists. */
POSTBAG_CHECK int postbag__discarded_create(struct db *db);
/* Records the seqs from lo to hi, in the transaction that drops them. */
POSTBAG_CHECK int postbag__discarded_note(
    const struct dest *d, int64_t lo, int64_t hi);
/* Returns 1 if the row was discarded, 0 if not, or an error.  The table must exist. */
POSTBAG_CHECK int postbag__discarded_contains(
    const struct dest *d, int64_t seq);
/* Deletes the ranges whose rows are purged. */
POSTBAG_CHECK int postbag__discarded_trim(struct db *db);

#endif
