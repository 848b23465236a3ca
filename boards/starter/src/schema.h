/* SPDX-License-Identifier: MIT */
/* The firmware's tables.  Each function returns 0 on success. */
#ifndef FIRMWARE_SCHEMA_H
#define FIRMWARE_SCHEMA_H

#include <postbag/postbag.h>

/* Turns on foreign keys for every SQLite connection that this process opens from
 * now on.  Handlers have their own connections, so a PRAGMA on app->db would not
 * reach them.  Call this before you open Postbag. */
int schema_configure_connections(void);

/* Creates or updates the tables.  Call this before other threads use the writer. */
int schema_migrate(struct postbag_writer *w);

#endif
