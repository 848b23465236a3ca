/* SPDX-License-Identifier: MIT */
/*
 * Switches receipts on and off, and follows a change of their options.
 *
 * Which messages need a receipt depends on the MQTT version, so a run begins
 * under the stored options and adopts its own at the first connection.  An
 * unconfirmed message that needs no receipt any more is then sent once more.
 * Switching off is the case in which no message needs one.
 */
#ifndef POSTBAG_SRC_SENDER_RECEIPT_SETUP_H
#define POSTBAG_SRC_SENDER_RECEIPT_SETUP_H

#include "outbox/lane.h"
#include "outbox/receipt_store.h"
#include "outbox/streams.h"
#include "sender/context.h"

/* After each takeover.  Returns 1 if receipts are on or must still be switched
 * off, and then fills the arguments; 0 or an error. */
POSTBAG_CHECK int postbag__receipt_setup_begin(struct sender_context *ctx,
    struct streams *streams, int64_t confirmed[POSTBAG__LANES]);
/* Runs one transaction of the change to this relay's options.  No message may be
 * sent until change->is_done.  Call it once per engine step, so that checkpoints
 * and the purge keep up.  It may move the confirmed cursors, and returns them. */
POSTBAG_CHECK int postbag__receipt_setup_change(struct sender_context *ctx,
    struct receipt_change *change, int64_t confirmed[POSTBAG__LANES]);

#endif
