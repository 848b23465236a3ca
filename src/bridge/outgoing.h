/* SPDX-License-Identifier: MIT */
/* Turns a PUBLISH from the local broker into an outbox message that leaves as
 * it came.  outbox/wire_form.c describes its headers.  Needs the store's lock. */
#ifndef POSTBAG_SRC_BRIDGE_OUTGOING_H
#define POSTBAG_SRC_BRIDGE_OUTGOING_H

#include "bridge/intake.h"

/* Stores a message.  Follows the contract of intake_sink. */
int outgoing_store(
    struct bridge_context *ctx, struct route *r, const struct arrival *a);

#endif
