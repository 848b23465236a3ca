/* SPDX-License-Identifier: MIT */
/* The initial contents of the test databases. */
#ifndef POSTBAG_TORTURE_FURNISH_H
#define POSTBAG_TORTURE_FURNISH_H

struct sqlite3;

/* Creates the application's tables: state(n), with one row, and
 * effect(what). */
void populate_bare(struct sqlite3 *db);
/*
 * Like populate_bare, and also creates Postbag's tables with rows of every kind:
 * - two destinations;
 * - settled, dead, held and pending messages;
 * - due, done and dead commands.
 */
void populate_all(struct sqlite3 *db);

#endif
