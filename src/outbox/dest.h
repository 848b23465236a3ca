/* SPDX-License-Identifier: MIT */
/* Defines struct dest: a destination's name and a database connection.  This struct
 * is the first argument of the store functions that work on one destination. */
#ifndef POSTBAG_SRC_OUTBOX_DEST_H
#define POSTBAG_SRC_OUTBOX_DEST_H

#include "db/db.h"

/* Both members are borrowed. */
struct dest {
    struct db *db;
    const char *name;
};

#endif
