/* SPDX-License-Identifier: MIT */
/*
 * The table outbox_detach has each relay's options detach_after_*.  The relays of
 * other destinations read it, to end their wait for a fuller batch in time.  The
 * first relay that has such an option creates the table.
 */
#ifndef POSTBAG_SRC_OUTBOX_DETACH_STORE_H
#define POSTBAG_SRC_OUTBOX_DETACH_STORE_H

#include "outbox/dest.h"
#include "outbox/lease.h"

struct detach_options {
    uint32_t after_s, after_bytes; /* 0: never */
};

/* Stores the lease owner's options in a transaction of its own, if they differ. */
POSTBAG_CHECK int postbag__detach_store_save(
    struct db *db, struct lease *lease, const struct detach_options *options);
/* Lowers *limits to the strictest options of the other destinations. */
POSTBAG_CHECK int postbag__detach_store_tighten(
    const struct dest *d, struct detach_options *limits);

#endif
