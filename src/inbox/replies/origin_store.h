/* SPDX-License-Identifier: MIT */
/*
 * Stores each command's *origins*: the destinations through whose brokers it came.  Its
 * reply is addressed to those.  A command has a second origin if it is repeated through
 * another broker before it is done.
 *
 * Nothing is stored while the database has only one destination, and release 0.11.0
 * stores nothing either.  The reply to such a command goes to all destinations.
 *
 * A row has the command's id beside its arrival number, because 0.11.0 leaves the rows
 * of deleted commands behind, and a repair can free an arrival number.
 *
 * Functions that write do so in the caller's transaction.  inbox_retention.c deletes a
 * row together with its command.
 */
#ifndef POSTBAG_SRC_ORIGIN_STORE_H
#define POSTBAG_SRC_ORIGIN_STORE_H

#include "db/db.h"
#include "inbox/inbox_store.h"
#include "postbag/postbag.h"

/* Returns 1 if `dest` is one of several destinations, 0 if not, or an error. */
POSTBAG_CHECK int postbag__origin_matters(struct db *db, const char *dest);

/* Records a->origin for the stored command with a's consumer, source and id.  A repeat
 * is recorded only beside a known origin, since it would otherwise take the reply from
 * the first sender. */
POSTBAG_CHECK int postbag__origin_add(
    struct db *db, const struct inbox_arrival *a, int is_repeat);

/* Selects the command's origins that are still destinations, in column 0.  Returns 1 if
 * `s` is on a row, 0 if there is none, or an error.  The caller must finish `s`. */
POSTBAG_CHECK int postbag__origins_select(
    struct db *db, const struct postbag_command *cmd, struct stmt *s);

#endif
