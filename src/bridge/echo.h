/* SPDX-License-Identifier: MIT */
/* Keeps a forwarded message from being forwarded back.  The MQTT option No Local
 * does not prevent that across two connections, or on a broker that ignores it.
 * Callers hold the lock of ctx->store. */
#ifndef POSTBAG_SRC_BRIDGE_ECHO_H
#define POSTBAG_SRC_BRIDGE_ECHO_H

#include "bridge/context.h"

/* Returns 1 if a message that `r` publishes on this local topic needs a mark.
 * The mark is the user property from frame_mark, by which we recognize the
 * message if it comes back.  Local programs can see the mark, so it is left out
 * where MQTT's No Local should suffice.  If a rule is added while an unmarked
 * message is on its way, that message can come back once. */
int echo_needs_mark(
    const struct bridge_context *ctx, const struct route *r, const char *topic);
/* Returns 1 if this message from the local broker is one that we had sent to the
 * remote broker. */
int echo_has_looped(const struct store *s, const struct route *r,
    const struct postbag_frame *f);
/* Returns 1 if this message from the remote broker is one that we had sent there.
 * `local` is the topic that the message would get at the local broker.  The
 * message counts as ours if it originally came from that topic. */
int echo_returns(struct bridge_context *ctx, const struct postbag_frame *f,
    const char *local);

#endif
