/* SPDX-License-Identifier: MIT */
/*
 * Finds the databases that a configuration is for.  Option db may have one *,
 * which matches a part of one path component.  The matched text is the
 * database's name, and replaces %n in the other options.
 */
#ifndef POSTBAG_CLI_DATABASES_H
#define POSTBAG_CLI_DATABASES_H

#include "config/config.h"

enum { DATABASES_MOST = 32, DATABASE_NAME = 65 };

/* The databases that option `db` matches.  A database's name is the text that the
 * wildcard matched.  Without a wildcard, there is a single name, "".  The names are
 * sorted, and all unused bytes are zero. */
struct databases {
    /* For each database, how many of the others are on the same disk.  Each engine
     * needs this count, because databases on one disk share its free space. */
    unsigned neighbors[DATABASES_MOST];
    int count;
    char names[DATABASES_MOST][DATABASE_NAME];
};

/* If option `db` has a wildcard, check that the pattern is valid.  Also check that
 * options such as client_id contain %n, so that each database gets its own value.
 * Returns an exit code. */
int databases_check(const struct config *c);

/* Find the existing databases that option `db` matches.  If `db` has a wildcard,
 * files that lack Postbag's tables are skipped, so the relay never creates tables
 * in them.  Returns an exit code. */
int databases_find(const struct config *c, struct databases *out);

/* Call `check` with the configuration of each file that the wildcard in `db`
 * matches, until one fails.  It opens no database.  Returns an exit code. */
int databases_check_each(
    const struct config *c, int (*check)(const struct config *one));

/* Copy `c` to `out`, and replace * and %n with the name of the database at `path`.
 * Returns an exit code.  It fails if option `db` does not match `path`. */
int databases_pick(
    const struct config *c, const char *path, struct config *out);

#endif
