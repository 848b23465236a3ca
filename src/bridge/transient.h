/* SPDX-License-Identifier: MIT */
/*
 * Implements the option drop_qos0, which forwards some messages without storing
 * them.  It applies to a message that matches only QoS 0 rules.  Such a message
 * goes to the receiving broker at once, through the queue in direct.h.  If that is
 * impossible, the message is dropped.
 *
 * A retained message is an exception, and is normally stored.  It is dropped only
 * if both of these are true:
 * - The receiving broker is unreachable.
 * - A later SUBSCRIBE can fetch the topic's value again from the sending broker.
 *
 * Callers hold the lock of ctx->store.
 */
#ifndef POSTBAG_SRC_BRIDGE_TRANSIENT_H
#define POSTBAG_SRC_BRIDGE_TRANSIENT_H

#include "bridge/intake.h"

/* Forwards the message without storing it.  This is done once for each [forward]
 * section whose option drop_qos0 applies to the message.  Returns 1 if the message
 * must also go through the database. */
int transient_pass(
    struct bridge_context *ctx, struct route *broker, const struct arrival *a);
/* Returns 1 if the option drop_qos0 keeps the route `r` from storing the
 * message. */
int transient_skips(struct bridge_context *ctx, struct route *r, enum side from,
    const struct arrival *a);

#endif
