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

/* Call this after acquiring the lease.  Returns 1 if receipts are in use, 0 if not,
 * or an error.  They are in use if they are on in the configuration, or still on in
 * the database.
 *
 * If they are in use, `streams` receives the destination's streams, and `confirmed`
 * receives the seq up to which each lane is confirmed. */
POSTBAG_CHECK int postbag__receipt_setup_begin(struct sender_context *ctx,
    struct streams *streams, int64_t confirmed[POSTBAG__LANES]);
/* Does one transaction of the change from the stored receipt options to the
 * configured ones.  It sets `confirmed` to the seq up to which each lane is now
 * confirmed.
 *
 * Call it until change->is_done is set, and send no message meanwhile.  Call it
 * only once per engine step, so that checkpoints and the purge can run in
 * between. */
POSTBAG_CHECK int postbag__receipt_setup_change(struct sender_context *ctx,
    struct receipt_change *change, int64_t confirmed[POSTBAG__LANES]);

#endif
