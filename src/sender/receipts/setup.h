/* SPDX-License-Identifier: MIT */
/*
 * Switches receipts on and off, and follows a change of their options.
 *
 * Which messages need a receipt depends on the MQTT version, which is known only
 * after connecting.  So a relay starts with the options that are stored in the
 * database, and changes to its own at the first connection.  An unconfirmed
 * message that needs no receipt any more is then sent once more.  Switching off
 * is the case in which no message needs one.
 */
#ifndef POSTBAG_SRC_SENDER_RECEIPT_SETUP_H
#define POSTBAG_SRC_SENDER_RECEIPT_SETUP_H

#include "outbox/lane.h"
#include "outbox/receipt_store.h"
#include "outbox/streams.h"
#include "sender/context.h"

/* Call after acquiring the lease.  Returns 1 and fills `streams` and `confirmed`
 * if receipts are on, or have yet to be switched off.  Otherwise returns 0 or an
 * error. */
POSTBAG_CHECK int postbag__receipt_setup_begin(struct sender_context *ctx,
    struct streams *streams, int64_t confirmed[POSTBAG__LANES]);
/* Runs one transaction of the change from the stored receipt options to this
 * relay's.  No message may be sent until change->is_done.  Call it only once per
 * engine step, so that checkpoints and the purge can run in between.  Sets
 * `confirmed` to the seq up to which each lane is now confirmed. */
POSTBAG_CHECK int postbag__receipt_setup_change(struct sender_context *ctx,
    struct receipt_change *change, int64_t confirmed[POSTBAG__LANES]);

#endif
