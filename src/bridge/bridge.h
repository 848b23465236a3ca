/* SPDX-License-Identifier: MIT */
/*
 * Forwarding between local brokers and the remote one; start reading here.
 *
 *   local broker <--> site --> reader --> outgoing --> outbox --> engine
 *                      ^                                            |
 *                   delivery <-- inbox <-- incoming <-- reader <-- uplink
 *
 * Site and uplink each use their link through an endpoint.  A bridge outlives a
 * restart of the engine.  One thread calls these functions.
 *
 * No Local works per connection, so the way in shares the engine's connection.
 * Each section has a link of its own.
 */
#ifndef POSTBAG_SRC_BRIDGE_BRIDGE_H
#define POSTBAG_SRC_BRIDGE_BRIDGE_H

#include "bridge/routes.h"

enum { BRIDGE_SECTIONS_MAX = 64 };

struct bridge;

/* NULL: no memory. */
struct bridge *bridge_new(const struct postbag_port *port, struct log log);
/* Between postbag_open and postbag_start of each engine. */
int bridge_attach(struct bridge *b, struct postbag *engine,
    const char *remote_uri, struct postbag_fault *why);
/* Replaces the sections, and stops those that have changed.  Takes ownership of
 * the options' memory, even after an error.  An engine must be attached. */
int bridge_configure(struct bridge *b, struct route_options *list, size_t count,
    struct postbag_fault *why);
/* Writes a section's default client id.  It depends on the database's path, so
 * a standby gets the same id, and another database gets a different id. */
void bridge_default_client_id(
    const struct bridge *b, const char *section, char *out, size_t size);
/* Starts a section's link to its local broker.  Before that, the section only
 * stores what the remote broker sends.  Takes ownership of the transport, and
 * destroys it if the section is already running. */
int bridge_start_section(struct bridge *b, const char *section,
    struct postbag_transport *t, const char *client_id);
/* Does the threads' work if the port has none.  Returns when to call again. */
int64_t bridge_step(struct bridge *b);

/* Call one of these two before postbag_stop. */
void bridge_expect_restart(struct bridge *b);
void bridge_stop(struct bridge *b);
/* Between postbag_stop and postbag_close. */
void bridge_detach(struct bridge *b);
/* After postbag_close.  This and the two above accept NULL. */
void bridge_free(struct bridge *b);

#endif
