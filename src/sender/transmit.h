/* SPDX-License-Identifier: MIT */
/* Turns a row into a PUBLISH and hands it to the transport. */
#ifndef POSTBAG_SRC_SENDER_TRANSMIT_H
#define POSTBAG_SRC_SENDER_TRANSMIT_H

#include "sender/flow.h"
#include "sender/pack.h"

struct transmit {
    struct sender_context *ctx;
    struct flow *flow;

    enum envelope_kind kind;
    struct pack pack;
    struct envelope envelope;
};

/* Will the consumer be asked about this row? */
int postbag__transmit_needs_receipt(
    const struct transmit *x, const struct row *row);
/* No transaction may be open.  EAGAIN, ELINK, EFULL: not now.  EINVAL: never;
 * db->fault says why. */
POSTBAG_CHECK int postbag__transmit_row(struct transmit *x,
    const struct turn *t, const struct row *row, int is_held, int is_alone);
/* Its two halves, for a batch: describe the row to the window, and send. */
struct slot postbag__transmit_slot(
    const struct transmit *x, const struct row *row, const struct moment *now);
POSTBAG_CHECK int postbag__transmit_frame(struct transmit *x,
    const struct turn *t, const struct postbag_frame *frame,
    struct slot *message, int is_alone, uint32_t *token_out);
/* Send a frame that is not a row. */
POSTBAG_CHECK int postbag__transmit_aside(
    struct transmit *x, const struct postbag_frame *frame);

#endif
