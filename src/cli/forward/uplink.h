/* SPDX-License-Identifier: MIT */
/*
 * Forwarding's share of the engine's outbound connection.  No Local needs the
 * way in on the connection that sends.  So this wraps that transport: it asks
 * for a session, subscribes, and takes the messages that a rule matches.  All
 * else passes through, and the engine still decides when to connect.
 */
#ifndef POSTBAG_CLI_FORWARD_UPLINK_H
#define POSTBAG_CLI_FORWARD_UPLINK_H

#include "forward/context.h"

struct uplink;

/* NULL: no memory. */
struct uplink *uplink_new(struct forward_context *ctx);
/* After the engine is closed. */
void uplink_free(struct uplink *u);

/* Between postbag_open and postbag_start of each engine. */
void uplink_wrap(struct uplink *u, const struct postbag_config *engine);
/* Call before a route with a way in is added.  0, or -1 if there is no thread. */
int uplink_start(struct uplink *u);
/* Reconnect and subscribe, for other filters or a replay.  Any thread. */
void uplink_renew(struct uplink *u);

#endif
