/* SPDX-License-Identifier: MIT */
/* The fixed DDL of schema version 1.  Call these inside a transaction. */
#ifndef POSTBAG_SRC_DDL_H
#define POSTBAG_SRC_DDL_H

#include "db/db.h"

enum { POSTBAG__MAX_PAYLOAD_DEFAULT = 65536 };

/* Creates all tables, indexes and triggers, and the destination "main". */
POSTBAG_CHECK int postbag__schema_create(struct db *db);

/* Indexes that were added after release 0.3.0.  They are optional: queries are only
 * slower without them. */
#define POSTBAG__ADDED_INDEXES \
    "'outbox_alike', 'outbox_held_alike', 'inbox_retry'"
enum { POSTBAG__ADDED_INDEX_COUNT = 3 };
/* Creates any of these indexes that are missing. */
POSTBAG_CHECK int postbag__schema_add_indexes(struct db *db);

/* Returns 1 if the table outbox_discard exists.  It is created the first time that
 * the messages of a topic are discarded. */
int postbag__has_discards(struct db *db);
/* Creates outbox_discard, unless it exists. */
POSTBAG_CHECK int postbag__schema_add_discards(struct db *db);

/* Stores max_payload and rewrites the trigger that enforces it. */
POSTBAG_CHECK int postbag__schema_set_max_payload(
    struct db *db, uint32_t max_payload);

/* Adds a destination and its cursors, unless the destination exists.  The new
 * cursors start at the oldest stored row. */
POSTBAG_CHECK int postbag__schema_add_dest(struct db *db, const char *dest);

#endif
