/* SPDX-License-Identifier: MIT */
/* Reads and checks the schema version.  It is separate from schema.c, so that a
 * program that only puts does not link the DDL. */
#ifndef POSTBAG_SRC_VERSION_H
#define POSTBAG_SRC_VERSION_H

#include "db/db.h"
#include "postbag/admin.h"

/* The value of schema_version in a new database that a salvage is still
 * filling. */
#define SCHEMA_UNFINISHED "'unfinished'"

/* Returns ESCHEMA if the schema version is SCHEMA_UNFINISHED. */
POSTBAG_CHECK int postbag__schema_check_finished(struct db *db);

/* Returns ESCHEMA unless the connection's "main" database holds an outbox that
 * this library can use. */
POSTBAG_CHECK int postbag__schema_check(struct db *db);

/* Fails with ESCHEMA, and reports that the application already uses `name`, which
 * Postbag needs for one of its own objects. */
int postbag__schema_refuse_name(struct db *db, const char *name);
/*
 * Fails with an error that explains why the table outbox_meta is missing.  If one
 * of the names that Postbag needs is already in use, pass that name as `taken`.
 * Otherwise pass NULL.
 */
int postbag__schema_explain_missing(struct db *db, const char *taken);

/* Reads the version numbers of an existing outbox. */
POSTBAG_CHECK int postbag__schema_read(
    struct db *db, struct postbag_schema *out);

/* Reads the outbox's schema version into *version, which is 0 if there is no
 * outbox. */
POSTBAG_CHECK int postbag__version_read(struct db *db, int64_t *version);
/* Returns OK if this library can use tables of `version`, and otherwise ESCHEMA.
 * `version` must not be 0.  Newer tables are usable if the value of
 * META_SCHEMA_OLDEST is at most POSTBAG_SCHEMA_VERSION. */
POSTBAG_CHECK int postbag__version_check(struct db *db, int64_t version);

#endif
