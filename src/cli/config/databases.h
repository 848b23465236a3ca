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

/* The names are sorted, and all unused bytes are zero.  Without a *, there is
 * one name: "". */
struct databases {
    unsigned neighbors[DATABASES_MOST]; /* other databases on the same disk */
    int count;
    char names[DATABASES_MOST][DATABASE_NAME];
};

/* Check that the options suit the * in db, if it has one.  Returns an exit
 * code. */
int databases_check(const struct config *c);

/* Find the matching databases that exist now and have an outbox.  No outbox is
 * created in a file that merely matches.  Returns an exit code, as config_read
 * does. */
int databases_find(const struct config *c, struct databases *out);

/* Copy the configuration for the database at this path.  Returns an exit code. */
int databases_pick(
    const struct config *c, const char *path, struct config *out);

#endif
