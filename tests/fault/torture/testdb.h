/* SPDX-License-Identifier: MIT */
/*
 * The test database: one file in a temporary folder, which is restored to a
 * known state before each trial. Any error here aborts the program.
 */
#ifndef POSTBAG_TORTURE_TESTDB_H
#define POSTBAG_TORTURE_TESTDB_H

#include <stddef.h>
#include <stdint.h>

struct sqlite3;
struct sim_port;
struct memdisk;

enum testdb_base {
    TESTDB_NONE,      /* no file */
    TESTDB_BARE,      /* the application's own tables, in WAL mode */
    TESTDB_POPULATED, /* an outbox and an inbox that both contain rows */
    TESTDB_BASES
};

/* Puts the database on an in-memory disk (memdisk.h), whose calls can fail.
 * Call it before testdb_set_up. */
void testdb_use_memdisk(void);
struct memdisk *testdb_disk(void);
/* Creates the temporary folder, and builds a database for each enum
 * testdb_base. */
void testdb_set_up(void);
/* Removes the folder. */
void testdb_tear_down(void);
/* Resets the database to the starting state `base`. No connection may be open. */
void testdb_reset(enum testdb_base base);
const char *testdb_path(void);
/* Returns the path for a second database, which does not exist at first. */
const char *testdb_other_path(void);
void testdb_remove_other(void);
/* Returns 1 if the database file exists and is not empty. */
int testdb_exists(void);
/* Hashes the schema and all rows, so that two states of the database can be
 * compared. The random stream id and the file id are left out. */
uint64_t testdb_hash(struct sqlite3 *db);
/* Opens a connection as an application would. */
struct sqlite3 *testdb_connect(void);
struct sqlite3 *testdb_connect_to(const char *name);
void testdb_close(struct sqlite3 *db);
/* Runs SQL that must succeed. */
void testdb_run(struct sqlite3 *db, const char *sql);
/* Returns the value of a query, or -1 if there is no row. */
int64_t testdb_get(struct sqlite3 *db, const char *sql);
/* Initializes a simulated port with its virtual clock. */
void testdb_port(struct sim_port *port);

/* Describes the database TESTDB_POPULATED. Its first TESTDB_SETTLED messages are
 * settled. Of these, seq TESTDB_HELD is held and seq TESTDB_DEAD is dead.
 * TESTDB_WAITING pending messages follow. */
enum {
    TESTDB_SETTLED = 7,
    TESTDB_HELD = 6,
    TESTDB_DEAD = 4,
    TESTDB_WAITING = 6
};

#endif
