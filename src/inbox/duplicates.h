/* SPDX-License-Identifier: MIT */
/*
 * Detects duplicate commands while storing them.  Every call is part of the
 * caller's write transaction.
 *
 * A command is identified by its consumer, source and id (see identity.h).  That
 * combination is UNIQUE in the inbox table.  A single INSERT ... ON CONFLICT either
 * stores a new command or recognises a known one, so no other writer can come in
 * between.  For a known id, the hash of the content shows whether this is a
 * redelivery or a different command.
 *
 * A duplicate is recognised for as long as the first copy's row exists
 * (inbox_retention.h).  A broker can resend a retained message even later;
 * retained.h handles that case.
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
 *
 * First call postbag__identify for this command, and pass its result as `identity`.
 * Do not use `identifier` for another command in between. */
POSTBAG_CHECK int postbag__store_unless_duplicate(struct db *db,
    const struct inbox_arrival *a, const struct identifier *identifier,
    const struct identity *identity, enum inbox_accepted *out);

/*
 * The first step of postbag__store_unless_duplicate.  It inserts the row, or
 * counts a duplicate in the column `seen`.  If the id is known but the content
 * differs, nothing is written.
 *
 * Counting a duplicate also serves to force a sync.  A duplicate may be
 * acknowledged only once the first copy is safely on disk, so the duplicate's
 * commit must sync.  But SQLite syncs a commit only if it has changed
 * something.
 */
POSTBAG_CHECK int postbag__inbox_accept(
    struct db *db, const struct inbox_arrival *a, enum inbox_accepted *out);

/* Whether our back end has sent the frame, and `a` has the id that it gave.  A duplicate
 * by some other id, such as one in the payload, may be a command that the back end sends
 * for the first time. */
int postbag__has_back_end_id(
    const struct postbag_frame *f, const struct inbox_arrival *a);

/*
 * Finds out whether `a` is new to its consumer only because the consumers have changed.
 * If an earlier consumer has tried or ended the command, a new copy could run it twice,
 * or after its sender was told that it has failed.  The consumers of other relays do not
 * count, since each relay stores its own copies.
 *
 * Returns 1 with the earlier consumer's name in column 0 of *s, 0, or an error.  The
 * caller must always finish *s.
 */
POSTBAG_CHECK int postbag__find_earlier_consumer(
    struct db *db, const struct inbox_arrival *a, struct stmt *s);

#endif
