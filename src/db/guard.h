/* SPDX-License-Identifier: MIT */
/*
 * Makes sure that a commit lasts.  SQLite reports success even if it writes to
 * a deleted WAL, or without the locks that it believes it holds.  A process
 * loses those when it forks, or closes any descriptor of the files.
 *
 * It cannot detect a lock that is lost during the COMMIT itself, during a
 * checkpoint, or with locking_mode=EXCLUSIVE.
 */
#ifndef POSTBAG_SRC_DB_GUARD_H
#define POSTBAG_SRC_DB_GUARD_H

#include "db/handle.h"

#define POSTBAG__FORKED_TEXT \
    "this handle was opened before a fork: call fork() or daemon() before" \
    " you first open Postbag or SQLite"

/* Call after the connection's first read in WAL mode.  From then on
 * postbag__commit checks the guard, and postbag__db_close closes it. */
POSTBAG_CHECK int postbag__guard_open(
    struct db *db, const struct postbag_port *port);
void postbag__guard_close(struct db *db);

/* Was the guard opened by another process, which has forked this one?  The
 * connection must then not be used, not even to roll back.  Any thread. */
int postbag__is_forked(const struct db *db);
/* The same as an error: OK or ESTATE. */
POSTBAG_CHECK int postbag__guard_check_process(struct db *db);
/* Call after BEGIN IMMEDIATE.  If the write lock is then lost, and no other
 * process commits, the check takes it again. */
void postbag__guard_note_write_lock(struct db *db);
/* May another process have committed during this write transaction? */
int postbag__guard_is_overtaken(const struct db *db);
/* Checks that a commit would last.  ESTATE: the process has forked.  EBUSY:
 * this transaction must be repeated.  ESTORAGE: no commit on this connection
 * would last. */
POSTBAG_CHECK int postbag__guard_check(struct db *db);

#endif
