/* SPDX-License-Identifier: MIT */
/*
 * Forwards messages between local brokers and the remote one.  Start reading here.
 * The names in this picture are modules:
 *
 *   local broker <--> site --> reader --> outgoing --> outbox --> engine
 *                      ^                                            |
 *                   delivery <-- inbox <-- incoming <-- reader <-- uplink
 *
 * - A site is the connection to a local broker.  Each [forward] section of the
 *   configuration has its own.
 * - The uplink is the engine's connection to the remote broker.
 * - On both kinds of connection, an endpoint (endpoint.h) keeps track of the MQTT
 *   session and subscribes.
 *
 * The lower row is the "way in", from the remote broker to a local one.  It must
 * receive on the same connection on which the engine sends.  Only then can the MQTT
 * option No Local keep the broker from sending our own messages back to us.
 *
 * A bridge outlives a restart of the engine.  Call all these functions from the
 * same thread.
 */
#ifndef POSTBAG_SRC_BRIDGE_BRIDGE_H
#define POSTBAG_SRC_BRIDGE_BRIDGE_H

#include "bridge/routes.h"

enum { BRIDGE_SECTIONS_MAX = 64 };

struct bridge;

/* Returns NULL if memory runs out. */
struct bridge *bridge_new(const struct postbag_port *port, struct log log);
/* Connects the bridge to an engine.  Call it for each new engine, between
 * postbag_open and postbag_start. */
int bridge_attach(struct bridge *b, struct postbag *engine,
    const char *remote_uri, struct postbag_fault *why);
/* Replaces the configured [forward] sections with those in `list`.  A running
 * section is stopped if its options have changed.  The function takes ownership
 * of the memory that the entries of `list` point to, even if it fails.  Call
 * bridge_attach first. */
int bridge_configure(struct bridge *b, struct route_options *list, size_t count,
    struct postbag_fault *why);
/* Writes the default MQTT client id of a [forward] section to `out`.  The id
 * depends on the database's path, so a standby relay gets the same id, and another
 * database gets a different id. */
void bridge_default_client_id(
    const struct bridge *b, const char *section, char *out, size_t size);
/* Starts the connection of a [forward] section to its local broker.  Before this
 * call, the section only stores what the remote broker sends.  The function takes
 * ownership of `t`.  If the section is already running, `t` is destroyed. */
int bridge_start_section(struct bridge *b, const char *section,
    struct postbag_transport *t, const char *client_id);
/* Reconnects to each local broker that refuses a topic, in order to log in again.
 * The refused topics are then probed at once. */
void bridge_probe_now(struct bridge *b);
/* On a platform without threads, does the work of the bridge's threads.  Returns
 * when to call again, in microseconds since boot. */
int64_t bridge_step(struct bridge *b);

/* Call one of these two before postbag_stop: bridge_expect_restart if a new engine
 * will follow, and otherwise bridge_stop. */
void bridge_expect_restart(struct bridge *b);
void bridge_stop(struct bridge *b);
/* Makes the bridge stop using the engine.  Call it between postbag_stop and
 * postbag_close. */
void bridge_detach(struct bridge *b);
/* Frees the bridge.  Call this after postbag_close.  `b` may be NULL here, and
 * also in bridge_detach and bridge_stop. */
void bridge_free(struct bridge *b);

#endif
