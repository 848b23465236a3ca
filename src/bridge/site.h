/* SPDX-License-Identifier: MIT */
/* One section's link to its local broker, and the thread that steps it. */
#ifndef POSTBAG_SRC_BRIDGE_SITE_H
#define POSTBAG_SRC_BRIDGE_SITE_H

#include "bridge/context.h"

struct site;

/* Borrows the context and the route.  Owns the transport, also after an error.
 * Starts no thread if the port has none. */
int site_start(struct site **out, struct bridge_context *ctx, struct route *r,
    struct postbag_transport *t, const char *client_id);
/* Returns when to call again. */
int64_t site_step(struct site *s);
/* Stores and acknowledges what has arrived, then frees the site.  Accepts
 * NULL. */
void site_stop(struct site *s);

#endif
