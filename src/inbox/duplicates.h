/* SPDX-License-Identifier: MIT */
/*
 * Detects duplicate commands while storing them.
 *
 * A command is named by consumer, source and id (identity.h finds them), which
 * the inbox table keeps UNIQUE.  One INSERT ... ON CONFLICT both stores a new
 * command and recognises a known one, so no other writer can come in between.
 * The content hash tells a redelivery from another command under the same id.
 *
 * A command is known for as long as its row exists (inbox_retention.h).
 * retained.h covers MQTT retained messages, which can return after that.
 *
 * Every call is part of the caller's write transaction.
 *
 * A repeat raises the column `seen`.  An empty transaction would not sync, so
 * the PUBACK could leave before the first copy was on disk.
 */
#ifndef POSTBAG_SRC_DUPLICATES_H
#define POSTBAG_SRC_DUPLICATES_H

#include "inbox/identity/identity.h"
#include "inbox/inbox_store.h"

enum inbox_accepted {
    INBOX_NEW,
    INBOX_DUPLICATE,         /* same id, same content */
    INBOX_CONFLICT,          /* same id, other content */
    INBOX_DUPLICATE_CONFLICT /* a conflict that is already stored */
};

/*
 * Store a command unless it is a duplicate.  A conflict is stored dead, under a
 * derived id, for an operator to look at.  `identity` must be the latest result
 * of `identifier`.
 */
POSTBAG_CHECK int postbag__store_unless_duplicate(struct db *db,
    const struct inbox_arrival *a, const struct identifier *identifier,
    const struct identity *identity, enum inbox_accepted *out);

/*
 * The first step of the function above: insert the row, or count a duplicate in
 * `seen`.  A conflict changes nothing.  A duplicate must change its row,
 * because an empty commit does not sync: it would be acknowledged while the
 * first copy may not be on disk yet.
 */
POSTBAG_CHECK int postbag__inbox_accept(
    struct db *db, const struct inbox_arrival *a, enum inbox_accepted *out);

#endif
