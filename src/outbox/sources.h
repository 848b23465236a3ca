/* SPDX-License-Identifier: MIT */
/*
 * Records which `source` each message is sent with.  The back end detects
 * duplicates by source and id.  So when the option `source` changes, a message that
 * may already have been sent must keep the old value.
 */
#ifndef POSTBAG_SRC_OUTBOX_SOURCES_H
#define POSTBAG_SRC_OUTBOX_SOURCES_H

#include "outbox/dest.h"
#include "outbox/lease.h"

/* The history of the option `source`, newest first.  Each entry is a string of the
 * form "SEQ SOURCE", ended by a NUL.  For example, "120 gw2" says that the rows
 * above seq 120 have the source gw2.
 *
 * If the list is full, the oldest entry is dropped.  Its rows then get the source
 * of the next newer entry. */
struct sources {
    size_t len;
    char list[1024];
};

/* Reads the destination's history of sources, and stores a new entry if `source`
 * differs from the newest one.  It uses the caller's transaction if one is open,
 * and otherwise begins its own. */
POSTBAG_CHECK int postbag__sources_load(
    struct sources *out, struct lease *lease, const char *source);

const char *postbag__sources_find(const struct sources *s, int64_t seq);

/* ---- several destinations ----
 *
 * One server may get a message through several destinations.  So their relays share a
 * source unless the option is set.  The default reply_topics still follow each relay's
 * own client ID.
 *
 * Once one relay uses NAMELESS_SOURCE, the others follow at their next start, so a
 * message that is sent around that switch can have two sources.  If only one
 * destination is left, its relay returns to its own source at its next start, for new
 * messages only. */

/* Writes the source for a relay that has not set the option.  With one destination,
 * that is `own`.  With several, it is the source that is already in use, or else
 * NAMELESS_SOURCE. */
POSTBAG_CHECK int postbag__sources_default(
    const struct dest *d, const char *own, char *out, size_t size);
/* Gives a destination that has no history yet the one that its default source comes
 * from.  Call this in a transaction. */
POSTBAG_CHECK int postbag__sources_adopt(const struct dest *d);
/* Lets all stored messages keep their sources, also where they are not yet sent.  Call
 * this in the transaction that removes a destination, which may have sent them. */
POSTBAG_CHECK int postbag__sources_pin(struct db *db);

#endif
