/* SPDX-License-Identifier: MIT */
/*
 * Forwarding between local brokers and the remote one; start reading here.
 *
 *   local broker <--> site --> reader --> outgoing --> outbox --> engine
 *                      ^                                            |
 *                   delivery <-- inbox <-- incoming <-- reader <-- uplink
 *
 * Each [forward] section of the configuration has a site, which is its own
 * connection to its local broker.  The uplink is the engine's connection to the
 * remote broker.  Site and uplink each use their connection through an endpoint
 * (endpoint.h).
 *
 * The "way in" leads from the remote broker to a local one.  It uses the same
 * connection on which the engine sends.  The MQTT option No Local keeps the
 * broker from returning our own messages, but it works only within one
 * connection.
 *
 * A bridge outlives a restart of the engine.  One thread calls these functions.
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
/* Replaces the configured [forward] sections with `list`, and stops those that
 * have changed.  Takes ownership of the memory that the options point to, even
 * after an error.  Call bridge_attach first. */
int bridge_configure(struct bridge *b, struct route_options *list, size_t count,
    struct postbag_fault *why);
/* Writes the default MQTT client id of a [forward] section to `out`.  The id
 * depends on the database's path, so a standby relay gets the same id, and another
 * database gets a different id. */
void bridge_default_client_id(
    const struct bridge *b, const char *section, char *out, size_t size);
/* Starts the connection of a [forward] section to its local broker.  Until then,
 * the section only stores what the remote broker sends.  Takes ownership of the
 * transport, and destroys it if the section is already running. */
int bridge_start_section(struct bridge *b, const char *section,
    struct postbag_transport *t, const char *client_id);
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
/* Call this after postbag_close.  bridge_free, bridge_detach and bridge_stop
 * accept NULL. */
void bridge_free(struct bridge *b);

#endif
