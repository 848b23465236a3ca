/* SPDX-License-Identifier: MIT */
/*
 * Creates again the tables, indexes and triggers that another program, such as
 * a schema tool, has dropped.  The remaining rows are kept.  The loss is logged,
 * and recorded in outbox_meta in the same transaction.
 */
#ifndef POSTBAG_SRC_RECREATE_H
#define POSTBAG_SRC_RECREATE_H

#include "base/log.h"
#include "db/db.h"

/*
 * Recreates the outbox's tables, indexes and triggers if some were dropped.  Call
 * this before postbag__schema_ensure.  It writes nothing if the outbox is complete
 * or never existed.  Returns ESCHEMA if the application uses one of our names.
 *
 * `dest` is the destination to add if all destinations were lost.  A relay passes
 * its own destination.  postbag_admin_init passes NULL, which stands for "main".
 *
 * The view outbox_status and the triggers that enforce options are a special case.
 * If everything else is present, they are restored only when `dest` is NULL.
 */
POSTBAG_CHECK int postbag__recreate(struct db *db,
    const struct postbag_port *port, const struct log *log, const char *dest);

#endif
