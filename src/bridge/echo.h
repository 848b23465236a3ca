/* SPDX-License-Identifier: MIT */
/* Keeps a forwarded message from being forwarded back.  MQTT's subscription option
 * No Local is not enough for this: it works only within one connection, and some
 * brokers ignore it.  Callers hold the lock of ctx->store. */
#ifndef POSTBAG_SRC_BRIDGE_ECHO_H
#define POSTBAG_SRC_BRIDGE_ECHO_H

#include "bridge/context.h"

/*
 * Returns 1 if a message that the route `r` publishes on this local topic needs a
 * mark.  The mark is a user property (frame_mark).  It lets us recognize the
 * message if the broker sends it back to us.
 *
 * Local programs can see the mark, so it is added only when necessary.  It is left
 * out in two cases:
 * - No rule would forward the message back to the remote broker.
 * - MQTT's No Local option should keep the message from coming back to us.
 *
 * If a rule is added while an unmarked message is on its way, that message can come
 * back once.
 */
int echo_needs_mark(
    const struct bridge_context *ctx, const struct route *r, const char *topic);
/* Returns 1 if this message from the local broker is one that we had sent to the
 * remote broker. */
int echo_has_looped(const struct store *s, const struct route *r,
    const struct postbag_frame *f);
/* Returns 1 if this message from the remote broker is one that we had sent there,
 * and is about to return to its original local topic.  `local` is the topic that
 * the message would get at the local broker. */
int echo_returns(struct bridge_context *ctx, const struct postbag_frame *f,
    const char *local);

#endif
