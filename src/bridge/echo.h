/* SPDX-License-Identifier: MIT */
/* Keeps a forwarded message from being forwarded back.  The MQTT option No Local
 * does not prevent that across two connections, or on a broker that ignores it.
 * Callers hold the lock of ctx->store. */
#ifndef POSTBAG_SRC_BRIDGE_ECHO_H
#define POSTBAG_SRC_BRIDGE_ECHO_H

#include "bridge/context.h"

/* Does a message that `r` publishes on this local topic need the user property
 * from frame_mark, by which we recognize it if it comes back?  Local programs can
 * see that property, so it is left out where MQTT's No Local should suffice.  If a
 * rule is added while an unmarked message is on its way, that message can come
 * back once. */
int echo_needs_mark(
    const struct bridge_context *ctx, const struct route *r, const char *topic);
/* Is this message from the local broker one that we sent to the remote one? */
int echo_has_looped(const struct store *s, const struct route *r,
    const struct postbag_frame *f);
/* Is this message from the remote broker one that we sent, and that has come back?
 * `local` is the topic that it would get at the local broker.  The message counts
 * as ours if it originally came from that topic. */
int echo_returns(struct bridge_context *ctx, const struct postbag_frame *f,
    const char *local);

#endif
