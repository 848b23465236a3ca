/* SPDX-License-Identifier: MIT */
/* The initial contents of the test databases. */
#ifndef POSTBAG_TORTURE_FURNISH_H
#define POSTBAG_TORTURE_FURNISH_H

struct sqlite3;

/* Creates the application's tables: state(n), with one row, and
 * effect(what). */
void populate_bare(struct sqlite3 *db);
/* Also creates an outbox and an inbox with rows of every kind: settled, dead,
 * held and pending messages, two destinations, and commands that are due, done
 * and dead. */
void populate_all(struct sqlite3 *db);

#endif
