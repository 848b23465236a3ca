/* SPDX-License-Identifier: MIT */
/* Turns a PUBLISH from the local broker into an outbox message.  The relay later
 * sends that message with the same payload and properties.  outbox/wire_form.c
 * describes the message's headers.  Callers hold the lock of ctx->store. */
#ifndef POSTBAG_SRC_BRIDGE_OUTGOING_H
#define POSTBAG_SRC_BRIDGE_OUTGOING_H

#include "bridge/intake.h"

/* Stores a message from the local broker in the outbox, in the open transaction.
 * Returns an enum stored, or an error, as every intake_sink does. */
int outgoing_store(
    struct bridge_context *ctx, struct route *r, const struct arrival *a);

#endif
