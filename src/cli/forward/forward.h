/* SPDX-License-Identifier: MIT */
/* One [forward NAME] section: a thread that keeps a session at a local broker,
 * stores its messages in the outbox and publishes those of the inbox. */
#ifndef POSTBAG_CLI_FORWARD_H
#define POSTBAG_CLI_FORWARD_H

#include "forward/context.h"

struct forward;

/* Returns an exit code.  The context and the route are borrowed until the stop;
 * the store must be open. */
int forward_start(struct forward **out, struct forward_context *ctx,
    struct route *route, const struct config *c, const struct section *s);

/* Stores and acknowledges what has arrived, then frees it.  NULL is fine. */
void forward_stop(struct forward *f);

#endif
