/* SPDX-License-Identifier: MIT */
/*
 * Stores each relay's options detach_after_s and detach_after_bytes in the table
 * outbox_detach, for the other relays to read.  The first relay that has such an
 * option creates the table.
 *
 * With these options, a relay drops the backlog of another destination that lags.
 * A relay that waits for a fuller batch lags on purpose.  So it reads the other
 * relays' options, and sends before they would drop its backlog.
 */
#ifndef POSTBAG_SRC_OUTBOX_DETACH_STORE_H
#define POSTBAG_SRC_OUTBOX_DETACH_STORE_H

#include "outbox/dest.h"
#include "outbox/lease.h"

struct detach_options {
    uint32_t after_s, after_bytes; /* each is 0 if that limit is off */
};

/* Stores the options for the lease's destination, in a transaction of its own.
 * Writes nothing if the stored options are the same. */
POSTBAG_CHECK int postbag__detach_store_save(
    struct db *db, struct lease *lease, const struct detach_options *options);
/* Lowers each value in *limits to the lowest limit that the relay of any other
 * destination has stored. */
POSTBAG_CHECK int postbag__detach_store_tighten(
    const struct dest *d, struct detach_options *limits);

#endif
