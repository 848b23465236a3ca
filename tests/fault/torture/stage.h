/* SPDX-License-Identifier: MIT */
/*
 * The test database: one file in a temporary folder, which is restored to a
 * known state before each trial. Any error here aborts the program.
 */
#ifndef POSTBAG_TORTURE_STAGE_H
#define POSTBAG_TORTURE_STAGE_H

#include <stddef.h>
#include <stdint.h>

struct sqlite3;
struct sim_port;
struct memdisk;

enum stage_base {
    STAGE_NONE,      /* no file */
    STAGE_BARE,      /* the application's own tables, in WAL mode */
    STAGE_FURNISHED, /* an outbox and an inbox that both contain rows */
    STAGE_BASES
};

/* Puts the database on an in-memory disk (memdisk.h), whose calls can fail.
 * Call it before stage_build. */
void stage_use_memdisk(void);
struct memdisk *stage_disk(void);
/* Creates the temporary folder, and builds a database for each enum
 * stage_base. */
void stage_build(void);
/* Removes the folder. */
void stage_strike(void);
/* Resets the database to the starting state `base`. No connection may be open. */
void stage_set(enum stage_base base);
const char *stage_path(void);
/* Returns the path for a second database, which does not exist at first. */
const char *stage_other_path(void);
void stage_remove_other(void);
/* Returns 1 if the database file exists and is not empty. */
int stage_exists(void);
/* Hashes the schema and all rows, except the random stream id and the file
 * id. */
uint64_t stage_print(struct sqlite3 *db);
/* Opens a connection as an application would. */
struct sqlite3 *stage_connect(void);
struct sqlite3 *stage_connect_to(const char *name);
void stage_close(struct sqlite3 *db);
/* Runs SQL that must succeed. */
void stage_run(struct sqlite3 *db, const char *sql);
/* Returns the value of a query, or -1 if there is no row. */
int64_t stage_get(struct sqlite3 *db, const char *sql);
/* Initializes a simulated port with its virtual clock. */
void stage_port(struct sim_port *port);

/* Describes the database STAGE_FURNISHED. Its first STAGE_SETTLED messages are
 * settled. Of these, seq STAGE_HELD is held and seq STAGE_DEAD is dead.
 * STAGE_WAITING pending messages follow. */
enum { STAGE_SETTLED = 7, STAGE_HELD = 6, STAGE_DEAD = 4, STAGE_WAITING = 6 };

#endif
