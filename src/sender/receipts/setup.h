/* SPDX-License-Identifier: MIT */
/*
 * Switches receipts on and off, and applies changes of the receipt options.
 *
 * Which messages need a receipt depends on the MQTT version, which is known only
 * after connecting.  So a relay starts with the options that are stored in the
 * database, and changes to its configured options at the first connection.  If an
 * unconfirmed message needs no receipt under the new options, it is sent one last
 * time.  Switching receipts off is handled as a change after which no message needs
 * a receipt.
 */
#ifndef POSTBAG_SRC_SENDER_RECEIPT_SETUP_H
#define POSTBAG_SRC_SENDER_RECEIPT_SETUP_H

#include "outbox/lane.h"
#include "outbox/receipt_store.h"
#include "outbox/streams.h"
#include "sender/context.h"

/* Call this after acquiring the lease.  If receipts are on, it fills `streams` and
 * `confirmed` and returns 1.  It does the same if they are off in the configuration
 * but still on in the database.  Otherwise it returns 0 or an error. */
POSTBAG_CHECK int postbag__receipt_setup_begin(struct sender_context *ctx,
    struct streams *streams, int64_t confirmed[POSTBAG__LANES]);
/* Changes from the stored receipt options to the configured ones, by one
 * transaction per call.  No message may be sent until change->is_done is set.  Call
 * it only once per engine step, so that checkpoints and the purge can run in
 * between.  For each lane, it sets `confirmed` to the seq up to which the lane is
 * now confirmed. */
POSTBAG_CHECK int postbag__receipt_setup_change(struct sender_context *ctx,
    struct receipt_change *change, int64_t confirmed[POSTBAG__LANES]);

#endif
