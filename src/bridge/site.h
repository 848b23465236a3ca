/* SPDX-License-Identifier: MIT */
/* A site is the connection of one [forward] section to its local broker, together
 * with the thread that runs it. */
#ifndef POSTBAG_SRC_BRIDGE_SITE_H
#define POSTBAG_SRC_BRIDGE_SITE_H

#include "bridge/context.h"

struct site;

/* Creates the connection to a local broker, and starts its thread if the platform
 * has threads.  Borrows `ctx` and `r`.  Takes ownership of the transport, even
 * after an error. */
int site_start(struct site **out, struct bridge_context *ctx, struct route *r,
    struct postbag_transport *t, const char *client_id);
/* Does the work that is due on the connection to the local broker.  Returns when
 * to call again, in microseconds since boot. */
int64_t site_step(struct site *s);
/* Logs in again and probes the topics that the local broker has refused.  Does
 * nothing if there are no such topics.  Any thread may call this.  Accepts NULL. */
void site_probe_now(struct site *s);
/* Stores and acknowledges the messages that have arrived from the local broker.
 * Then closes the connection and frees `s`.  Accepts NULL. */
void site_stop(struct site *s);

#endif
