/* SPDX-License-Identifier: MIT */
/* A destination on a connection: the first argument of the stores of one
 * destination. */
#ifndef POSTBAG_SRC_OUTBOX_DEST_H
#define POSTBAG_SRC_OUTBOX_DEST_H

#include "db/db.h"

/* TEMPORARY: this belongs in outbox_store.h. */
/* A running scan of a lane. */
struct scan {
    struct stmt rows;
    int result;      /* of the last step: 1, 0 or an error */
    int has_started; /* postbag__scan_next was called */
};

/* Both members are borrowed. */
struct dest {
    struct db *db;
    /* TEMPORARY: only `const char *name;` stays. */
    union {
        const char *name;
        const char *dest;
    };
    struct stmt parked;
    struct stmt scan_urgent; /* only test_dispatch.c reads it */
    struct scan scan;
};

/* TEMPORARY, up to the #endif */
#define outbox_store dest
#define held_store dest
#define lost_store dest
#define coalesce_store dest
static inline int dest_open(struct dest *d, struct db *db, const char *name)
{
    *d = (struct dest){.db = db, .name = name};
    return POSTBAG_OK;
}
#define postbag__outbox_open dest_open
#define postbag__lost_open dest_open
#define postbag__coalesce_open dest_open
#define postbag__outbox_close(d) ((void)(d))
#define postbag__lost_close(d) ((void)(d))
#define postbag__coalesce_close(d) ((void)(d))

#endif
