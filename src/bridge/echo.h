/* SPDX-License-Identifier: MIT */
/* Keeps our own messages from returning, where No Local does not: across two
 * connections, and on a broker that ignores it.  Needs the store's lock. */
#ifndef POSTBAG_SRC_BRIDGE_ECHO_H
#define POSTBAG_SRC_BRIDGE_ECHO_H

#include "bridge/context.h"

/* Does r's message on this local topic need frame_mark?  Local programs see the
 * mark, so it is left out where No Local should suffice.
 * A rule that is added while an unmarked message is on its way can echo it
 * once. */
int echo_needs_mark(
    const struct bridge_context *ctx, const struct route *r, const char *topic);
/* Is this message from the local broker one that we sent to the remote one? */
int echo_has_looped(const struct store *s, const struct route *r,
    const struct postbag_frame *f);
/* Is this message from the remote broker an echo of our own?  It is if
 * forwarding it to the topic `local` would return it to where it came from. */
int echo_returns(struct bridge_context *ctx, const struct postbag_frame *f,
    const char *local);

#endif
