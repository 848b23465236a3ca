/* SPDX-License-Identifier: MIT */
/* Opens SQLite connections with settings that suit flash storage.  Also checks
 * connections that are borrowed from the application. */
#ifndef POSTBAG_SRC_DB_CONNECTION_H
#define POSTBAG_SRC_DB_CONNECTION_H

#include "db/handle.h"

enum db_open_mode {
    DB_READ,
    DB_WRITE,
    DB_CREATE,
    /* Like DB_WRITE, but locks out all other connections until it is closed.  Fails
     * with EBUSY if another connection is open. */
    DB_ALONE,
    DB_SCRATCH /* DB_CREATE without WAL mode, as for ":memory:" */
};

unsigned postbag__db_traits(uint32_t single_process, uint32_t sector_padding);
/* Returns the traits (the flags DB_SINGLE and DB_PADDED) that the options in the
 * configuration `c` select. */
#define POSTBAG__TRAITS(c) \
    postbag__db_traits((c)->single_process, (c)->sector_padding)
/* Fails with ESTORAGE if the application's connection was not opened as `traits`
 * (DB_SINGLE, DB_PADDED) requires.  The error text says how to open it
 * correctly. */
POSTBAG_CHECK int postbag__db_demand_traits(struct db *db, unsigned traits);

/* Opens a connection in WAL mode, without automatic checkpoints and with a small
 * cache.  `how` is an enum db_open_mode, optionally or-ed with DB_SINGLE and
 * DB_PADDED.  After a failure the connection is closed; closing it again is
 * harmless. */
POSTBAG_CHECK int postbag__db_open(struct db *db, const char *path,
    unsigned how, enum db_sync sync, uint32_t busy_ms);
/* Like postbag__db_open, but for a process's first connection.  It also allocates
 * disk blocks for the -shm file.  If the connection can write, it gets a guard
 * (guard.h), which detects when the database files have been replaced. */
POSTBAG_CHECK int postbag__db_open_backed(struct db *db,
    const struct postbag_port *port, const char *path, unsigned how,
    enum db_sync sync, uint32_t busy_ms);
/*
 * Opens a possibly corrupt database read-only, without checks and without a
 * checkpoint at close.  Set is_frozen if the WAL or its index prevents reading.
 * The connection then takes no lock and ignores the WAL.
 */
POSTBAG_CHECK int postbag__db_open_damaged(
    struct db *db, const char *path, unsigned traits, int is_frozen);
/* Opens a database on read-only media.  This is a fallback for when one of these
 * calls has failed with EIO:
 * - postbag__db_open with DB_READ.  Pass 0 as is_damaged.
 * - postbag__db_open_damaged.  Pass 1 as is_damaged.
 *
 * The database must be in WAL mode, and its -shm or -wal file must be missing.
 * Otherwise the result is EIO.  A missing file shows that nobody is using the
 * database, so the connection takes no locks.  It does read the -wal file if there
 * is one. */
POSTBAG_CHECK int postbag__db_open_copy(
    struct db *db, const char *path, int is_damaged);
void postbag__db_close(struct db *db);
/* Sets SQLite's defensive mode, which forbids writes to sqlite_schema and to
 * shadow tables.  It is on after open. */
void postbag__db_defend(struct db *db, int is_on);
/*
 * Switches to a larger page cache, or back.  Use it for a transaction that changes
 * many pages repeatedly.  With the small cache, SQLite would write those pages
 * again and again.
 */
void postbag__db_enlarge_cache(struct db *db, int is_on);
/* Enables or disables triggers.  A new connection has them enabled.  Changing this
 * setting makes SQLite recompile all statements. */
void postbag__db_run_triggers(struct db *db, int is_on);
/* Fails if SQLite has opened the -wal or -shm file read-only.  SQLite does that if
 * it cannot write to the file, and the file then stays read-only for this
 * connection.  This check waits for no lock. */
POSTBAG_CHECK int postbag__db_check_writable(struct db *db);

/* Wraps the application's connection.  The connection must belong to this SQLite
 * library, and must use UTF-8.  It must use WAL mode, unless the database is in
 * memory.  `port` may be NULL. */
POSTBAG_CHECK int postbag__db_borrow(
    struct db *db, struct sqlite3 *handle, const struct postbag_port *port);
/* Frees what Postbag has attached to the application's connection, and leaves the
 * connection open.  Do not call this function after a fork.
 *
 * A program that only borrows connections calls this instead of postbag__db_close,
 * and so avoids linking the code that closes files. */
void postbag__db_give_back(struct db *db);

/* Checks that SQLite is new enough and was built with threads and JSON. */
POSTBAG_CHECK int postbag__db_library_check(struct postbag_fault *why);
/* Returns 1 if this SQLite version is free of the WAL-reset bug, which was fixed in
 * 3.51.3, 3.50.7 and 3.44.6. */
int postbag__db_checkpoint_is_sound(int version);
int postbag__db_library_version(void);
const char *postbag__db_library_name(void); /* such as "3.40.1" */

/* Reads a PRAGMA with an integer value. */
POSTBAG_CHECK int postbag__db_pragma(
    struct db *db, const char *pragma, int64_t *out);

/* Reads an integer from the table outbox_meta.  A missing key reads as 0. */
POSTBAG_CHECK int postbag__db_meta(
    struct db *db, const char *key, int64_t *out);

#endif
