/* SPDX-License-Identifier: MIT */
/* A destination's name and a database connection.  The store functions that
 * work on one destination take it as their first argument. */
#ifndef POSTBAG_SRC_OUTBOX_DEST_H
#define POSTBAG_SRC_OUTBOX_DEST_H

#include "db/db.h"

/* Both members are borrowed. */
struct dest {
    struct db *db;
    const char *name;
};

#endif
