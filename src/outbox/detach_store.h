/* SPDX-License-Identifier: MIT */
/*
 * Stores each relay's options detach_after_s and detach_after_bytes in the table
 * outbox_detach, for the other relays to read.  The first relay that has such an
 * option creates the table.
 *
 * These options make a relay drop another destination's backlog if that destination
 * lags.  But a relay may lag on purpose, while it waits for a fuller batch.  Such a
 * relay reads the stored options, so that it can send before its backlog is
 * dropped.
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
/* Reads the limits that the other destinations' relays have stored.  Each field of
 * *limits is replaced if a stored limit is stricter. */
POSTBAG_CHECK int postbag__detach_store_tighten(
    const struct dest *d, struct detach_options *limits);

#endif
