/* SPDX-License-Identifier: MIT */
/* Hands a row to the transport: encodes it as a PUBLISH, checks that against the
 * broker's limits, takes a slot of the window, and sends. */
#ifndef POSTBAG_SRC_SENDER_TRANSMIT_H
#define POSTBAG_SRC_SENDER_TRANSMIT_H

#include "base/moment.h"
#include "outbox/row.h"
#include "sender/context.h"
#include "sender/envelope/envelope.h"
#include "sender/flow.h"
#include "sender/window.h"

struct transmit {
    struct sender_context *ctx;
    struct flow *flow;
    struct envelope *envelope;
};

/* Encodes and sends a row.  No transaction may be open.  EAGAIN, ELINK and EFULL
 * mean: try again later.  EINVAL means that the row can never be sent; db->fault
 * says why. */
POSTBAG_CHECK int postbag__transmit_row(struct transmit *x,
    const struct turn *t, const struct row *row, int is_held, int is_alone);
/* These are the two halves of postbag__transmit_row.  Batch code calls them
 * separately.  postbag__transmit_slot fills in a slot of the send window for a row.
 * postbag__transmit_frame sends a frame. */
struct slot postbag__transmit_slot(
    const struct transmit *x, const struct row *row, const struct moment *now);
POSTBAG_CHECK int postbag__transmit_frame(struct transmit *x,
    const struct turn *t, const struct postbag_frame *frame,
    struct slot *message, int is_alone, uint32_t *token_out);
/* Sends a frame that does not come from a stored message.  Returns the result of
 * the transport's `send`, or EINVAL if the frame breaks the broker's limits. */
POSTBAG_CHECK int postbag__transmit_aside(
    struct transmit *x, const struct postbag_frame *frame);
/* Sends a frame with QoS 0, which takes no place in the window and has no result.
 * Returns EINVAL also if the transport cannot do that. */
POSTBAG_CHECK int postbag__transmit_qos0(
    struct transmit *x, const struct postbag_frame *frame);

#endif
