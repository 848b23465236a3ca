/* SPDX-License-Identifier: MIT */
/* Turns a PUBLISH from the local broker into an outbox message that leaves as
 * it came.  docs/wire-format.md describes its headers.  Needs the store's lock. */
#ifndef POSTBAG_CLI_FORWARD_OUTGOING_H
#define POSTBAG_CLI_FORWARD_OUTGOING_H

#include "forward/intake.h"

/* As an intake_sink. */
int outgoing_store(struct forward_context *ctx, const struct route *r,
    const struct arrival *a);

#endif
