/* SPDX-License-Identifier: MIT */
/*
 * How the tables get from one version to the next, in three steps,
 * while programs of both versions use them.  No step may cost more with a long
 * backlog than with none: it holds the write lock.  DESIGN.md, "Updates", has
 * what follows from that for who writes one.
 */
#ifndef POSTBAG_SRC_MIGRATIONS_H
#define POSTBAG_SRC_MIGRATIONS_H

#include "db/db.h"

struct migration {
    /* Add what older versions do not notice: nullable columns, tables, and
       triggers that fill them in the rows that these write. */
    int (*expand)(struct db *db);
    /* One statement that fills the first row whose key is above ?1 (0 at
       first), and gives its key and its bytes; no row: all are filled.  It may
       meet one that is filled already. */
    const char *fill;
    /* Statements that take away what only older versions need. */
    const char *contract;
};

/* The version of the tables that this library makes. */
int postbag__migration_count(void);
/* The one that leads to a version, from 1 up to that. */
const struct migration *postbag__migration(int64_t to);

#endif
