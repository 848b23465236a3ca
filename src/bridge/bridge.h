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
/* Replace the sections, and stop those that differ.  Takes what the options
 * own, also after an error.  Needs an engine. */
int bridge_configure(struct bridge *b, struct route_options *list, size_t count,
    struct postbag_fault *why);
/* The same for a standby, and different for each database. */
void bridge_default_client_id(
    const struct bridge *b, const char *section, char *out, size_t size);
/* Until then a section only stores what the remote broker sends.  Takes the
 * transport, which is not needed if the section already runs. */
int bridge_start_section(struct bridge *b, const char *section,
    struct postbag_transport *t, const char *client_id);
/* Without threads in the port: do their work.  Returns when to call again. */
int64_t bridge_step(struct bridge *b);

/* Before postbag_stop, one of these two. */
void bridge_expect_restart(struct bridge *b);
void bridge_stop(struct bridge *b);
/* Between postbag_stop and postbag_close. */
void bridge_detach(struct bridge *b);
/* After postbag_close.  This and the two above accept NULL. */
void bridge_free(struct bridge *b);

#endif
