/* SPDX-License-Identifier: MIT */
/*
 * Which databases a configuration is for.  Option db may have one *, which
 * stands for a part of one name of the path; %n in the other options is then
 * what it stood for.
 */
#ifndef POSTBAG_CLI_DATABASES_H
#define POSTBAG_CLI_DATABASES_H

#include "config/config.h"

enum { DATABASES_MOST = 32, DATABASE_NAME = 65 };

/* Sorted, zeros behind each and all; without a * there is one, "". */
struct databases {
    unsigned neighbors[DATABASES_MOST]; /* others on the same disk */
    int count;
    char names[DATABASES_MOST][DATABASE_NAME];
};

/* May the options be used with the * in db, if it has one?  An exit code. */
int databases_check(const struct config *c);

/* Those that are there now and have an outbox: a file that only fits is not
 * given one.  An exit code, as of config_read. */
int databases_find(const struct config *c, struct databases *out);

/* What the configuration says of the file at this path.  Likewise. */
int databases_pick(
    const struct config *c, const char *path, struct config *out);

#endif
