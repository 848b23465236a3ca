/* SPDX-License-Identifier: MIT */
/*
 * The wire format of a batch (docs/wire-format.md): a JSON array of events, or
 * raw payloads with their lengths; compressed if that makes it smaller.
 */
#ifndef POSTBAG_SRC_SENDER_PACK_H
#define POSTBAG_SRC_SENDER_PACK_H

#include "sender/context.h"
#include "sender/envelope.h"

struct pack {
    struct sender_context *ctx;
    struct envelope *envelope;
    int deflates; /* option compress */

    uint32_t count; /* messages so far; set it to 0 to start a batch */
    uint32_t first_expiry_s;
    const char *content_type; /* of every raw payload; NULL: none */
    struct postbag_frame frame;
    struct postbag_property properties[2];
    struct arena body, deflated;
};

/* Returns 0 if the row does not fit, or cannot be part of this batch.  All rows
 * have one topic, and the first must stay valid until the batch is sent. */
int postbag__pack_add(
    struct pack *p, const struct row *row, const struct moment *now);
/* Complete p->frame.  ENOMEM. */
POSTBAG_CHECK int postbag__pack_finish(struct pack *p);
/* If a consumer would take this lone message for a batch, make it one. */
POSTBAG_CHECK int postbag__pack_escape(
    struct pack *p, const struct row *row, struct postbag_frame *frame);
void postbag__pack_close(struct pack *p);

#endif
