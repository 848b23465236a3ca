/* SPDX-License-Identifier: MIT */
/*
 * Remembers which commands were in a database that may have gone back in time.  Such a
 * command may have run after the backup, whatever its row says.  So no reply may deny
 * it (inbox/replies/failure.h), and it does not run if it may run only once.  Commands
 * that arrive later are not affected.  INBOX_WAS_RESTORED tests a command.
 *
 * Four facts show that a database may have gone back:
 * - It is older than its witness, or comes from elsewhere (maintenance/witness.h).
 * - It has lost rows under a running relay (outbox/anchor.h).
 * - It was not in WAL mode when it was opened, so it comes from VACUUM INTO or a dump.
 * - A salvage has made it.
 */
#ifndef POSTBAG_SRC_SCHEMA_RESTORED_H
#define POSTBAG_SRC_SCHEMA_RESTORED_H

#include "db/db.h"
#include "schema/meta_keys.h"

/* A query for a number that only a restore lowers.  Its low bits count the commands that
 * have ended.  Only a requeue lowers that count, and it raises the high bits. */
#define SELECT_INBOX_PROGRESS \
    "SELECT (ifnull((SELECT value FROM outbox_meta" \
    "  WHERE key = '" META_INBOX_REPAIRS "'), 0) << 36)" \
    " + ifnull((SELECT max(arrival) FROM inbox), 0) - open_rows FROM " \
    "inbox_sum"

/* Notes all commands that the inbox has now.  Uses a synced transaction of its own.
 * Writes nothing if the inbox is empty or unreadable. */
POSTBAG_CHECK int postbag__restored_note(struct db *db);

/* The value of META_FILE in a copy that was made while a relay ran.  The original has
 * gone on since, so the next relay must start a new stream. */
enum { FILE_OF_A_COPY = -1 };

/* Call this for a database that the open has switched to WAL mode.  It notes the
 * commands, and sets FILE_OF_A_COPY if a destination's lease has an owner. */
POSTBAG_CHECK int postbag__restored_note_copy(struct db *db);

#endif
