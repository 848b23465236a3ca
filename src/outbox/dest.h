/* SPDX-License-Identifier: MIT */
/* A destination on a connection: the first argument of the stores of one
 * destination. */
#ifndef POSTBAG_SRC_OUTBOX_DEST_H
#define POSTBAG_SRC_OUTBOX_DEST_H

#include "db/db.h"

/* Both members are borrowed. */
struct dest {
    struct db *db;
    const char *name;
};

#endif
