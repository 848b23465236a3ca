/* SPDX-License-Identifier: MIT */
/*
 * Implements the option drop_qos0.  A message that matches only QoS 0 rules is not
 * stored.  It goes to the other broker at once, through the queue in direct.h, or
 * is dropped.  Retained messages are an exception: they are stored.  But
 * during an outage, they are skipped if a later SUBSCRIBE can fetch the current
 * value instead.  Callers hold the lock of ctx->store.
 */
#ifndef POSTBAG_SRC_BRIDGE_TRANSIENT_H
#define POSTBAG_SRC_BRIDGE_TRANSIENT_H

#include "bridge/intake.h"

/* Forwards the message without storing it, for each [forward] section in which
 * drop_qos0 applies to it.  Returns 1 if the message must also go through the
 * database. */
int transient_pass(
    struct bridge_context *ctx, struct route *broker, const struct arrival *a);
/* Returns 1 if the option drop_qos0 keeps the route `r` from storing the
 * message. */
int transient_skips(struct bridge_context *ctx, struct route *r, enum side from,
    const struct arrival *a);

#endif
