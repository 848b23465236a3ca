/* SPDX-License-Identifier: MIT */
/* The fixed DDL of schema version 1.  Call these inside a transaction. */
#ifndef POSTBAG_SRC_DDL_H
#define POSTBAG_SRC_DDL_H

#include "db/db.h"

enum { POSTBAG__MAX_PAYLOAD_DEFAULT = 65536 };

/* Creates all tables, indexes and triggers, and the destination "main". */
POSTBAG_CHECK int postbag__schema_create(struct db *db);

/* Stores max_payload and rewrites the trigger that enforces it. */
POSTBAG_CHECK int postbag__schema_set_max_payload(
    struct db *db, uint32_t max_payload);

/* Adds a destination and its cursors, unless it exists.  It starts at the
 * oldest stored row. */
POSTBAG_CHECK int postbag__schema_add_dest(struct db *db, const char *dest);

#endif
