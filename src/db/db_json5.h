/* SPDX-License-Identifier: MIT */
/*
 * SQLite 3.42 and later accept JSON5.  With such a version, a writer can insert
 * headers like {a:1,}, and the insert trigger takes them for valid JSON.  An
 * older SQLite cannot parse them.  So readers convert headers to plain JSON with
 * our SQL function postbag_json(), which works on every version.
 */
#ifndef POSTBAG_SRC_DB_JSON5_H
#define POSTBAG_SRC_DB_JSON5_H

#include "db/db.h"

/*
 * Define the SQL function postbag_json(text) on one of our own connections,
 * unless it is already defined.  The function rewrites JSON5 tokens as JSON and
 * drops blanks and comments.  It does not validate: malformed text stays
 * malformed.  An argument that is not text is returned unchanged.
 */
POSTBAG_CHECK int postbag__json5_register(struct db *db);

#endif
