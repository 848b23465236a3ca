/* SPDX-License-Identifier: MIT */
/* Checks which of Postbag's tables, indexes and triggers exist in the database.  It
 * compares only their names, and so does not need their definitions. */
#ifndef POSTBAG_SRC_NAMES_H
#define POSTBAG_SRC_NAMES_H

#include "db/db.h"

struct schema_names {
    int has_receipts; /* some table or trigger for receipts exists */
    /* Set if a later release has migrated the schema.  The names of the tables,
     * indexes and triggers may then differ from ours. */
    int is_newer;
    char found[32]; /* the first of our names that is in use, or "" */
    /* The first of our names that is missing, or "".  The view outbox_status is
     * never reported, because nothing depends on it. */
    char missing[32];
};

POSTBAG_CHECK int postbag__names_read(struct db *db, struct schema_names *out);

#endif
