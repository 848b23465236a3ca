/* SPDX-License-Identifier: MIT */
/*
 * The rules with QoS 0 of a section with drop_qos0.  Their messages go through
 * the other broker's direct queue at once, or are dropped.  Retained values are
 * stored instead, but only the current one after an outage.  Needs the store's
 * lock.
 */
#ifndef POSTBAG_SRC_BRIDGE_TRANSIENT_H
#define POSTBAG_SRC_BRIDGE_TRANSIENT_H

#include "bridge/intake.h"

/* Forwards the message for each such rule.  Returns 1 if it must be stored
 * too. */
int transient_pass(
    struct bridge_context *ctx, struct route *broker, const struct arrival *a);
/* Returns 1 if this section must not store a row for the message. */
int transient_skips(struct bridge_context *ctx, struct route *r, enum side from,
    const struct arrival *a);

#endif
