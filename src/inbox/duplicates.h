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
 * A duplicate increments the column `seen`, so that its commit syncs.  Without
 * that sync, the duplicate's PUBACK could leave before the first copy is on disk.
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

/* Stores a command unless it is a duplicate.  A conflict (a known id with other
 * content) is stored as dead, under a derived id, for an operator to look at.
 * `identity` must be the latest result of `identifier`. */
POSTBAG_CHECK int postbag__store_unless_duplicate(struct db *db,
    const struct inbox_arrival *a, const struct identifier *identifier,
    const struct identity *identity, enum inbox_accepted *out);

/*
 * The first step of postbag__store_unless_duplicate.  It inserts the row, or
 * counts a duplicate in the column `seen`.  If the id is known but the content
 * differs, nothing is written.
 *
 * The count makes the commit sync, which an empty commit would not do.  Without
 * that sync, the duplicate could be acknowledged before the first copy is on disk.
 */
POSTBAG_CHECK int postbag__inbox_accept(
    struct db *db, const struct inbox_arrival *a, enum inbox_accepted *out);

#endif
