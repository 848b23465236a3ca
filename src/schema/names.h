/* SPDX-License-Identifier: MIT */
/* Looks for our tables, indexes and triggers by name, without the DDL. */
#ifndef POSTBAG_SRC_NAMES_H
#define POSTBAG_SRC_NAMES_H

#include "db/db.h"

struct schema_names {
    int has_receipts; /* a part of schema 2 exists */
    int is_newer;     /* a later migration has run, so the names may differ */
    char found[32];   /* the first of our names that is in use, or "" */
    /* The first of our names that is missing, or "".  The view is never
       reported, because nothing depends on it. */
    char missing[32];
};

POSTBAG_CHECK int postbag__names_read(struct db *db, struct schema_names *out);

#endif
