/* SPDX-License-Identifier: MIT */
/*
 * From 3.42 on SQLite reads JSON5, so a writer with such a version gets headers
 * like {a:1,} past the insert trigger.  Readers pass headers through the SQL
 * function postbag_json(), which gives the same result on every version.
 */
#ifndef POSTBAG_SRC_DB_JSON5_H
#define POSTBAG_SRC_DB_JSON5_H

#include "db/db.h"

/*
 * Define postbag_json(text) on one of our own connections, unless it exists.
 * It rewrites JSON5 tokens as JSON and drops blanks and comments.  It does not
 * validate: malformed text stays malformed.  Other types are not changed.
 */
POSTBAG_CHECK int postbag__json5_register(struct db *db);

#endif
