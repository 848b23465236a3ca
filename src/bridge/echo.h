/* SPDX-License-Identifier: MIT */
/* Keeps our own messages from returning, where No Local does not: across two
 * connections, and on a broker that ignores it.  Needs the store's lock. */
#ifndef POSTBAG_SRC_BRIDGE_ECHO_H
#define POSTBAG_SRC_BRIDGE_ECHO_H

#include "bridge/context.h"

/* Before r publishes it at its local broker: does it need frame_mark?  Local
 * programs see the mark, so it is left out where No Local should suffice. */
int echo_needs_mark(
    struct bridge_context *ctx, struct route *r, const struct postbag_frame *f);
/* For a new message from that broker.  If it equals an unmarked one that we have
 * just sent, it still crosses, but ours get the mark from now on. */
void echo_watch(struct bridge_context *ctx, struct route *r, uint64_t hash);
/* Is this message from the local broker one that we sent to the remote one? */
int echo_has_looped(const struct store *s, const struct route *r,
    const struct postbag_frame *f);
/* Is this message from the remote broker ours, and would it return to where it
 * came from if it went to `local`? */
int echo_returns(struct bridge_context *ctx, const struct postbag_frame *f,
    const char *local);

#endif
