/* SPDX-License-Identifier: MIT */
/*
 * Option bundle_topic: decides whether bundles may be sent, and whether a key may have
 * several in flight.  A row that is not bundled goes as it would without the option.
 *
 * Bundles stop while the back end's last answer does not offer to read them.  They also
 * pause (strikes.h) if the broker keeps failing them, or if they keep getting no receipt.
 */
#ifndef POSTBAG_SRC_SENDER_BUNDLING_H
#define POSTBAG_SRC_SENDER_BUNDLING_H

#include "mqtt/result_queue.h"
#include "outbox/lane.h"
#include "sender/context.h"
#include "sender/receipts/receipts.h"
#include "sender/strikes.h"
#include "sender/window.h"

struct bundling {
    const struct sender_context *ctx;
    const struct receipts *receipts;
    struct lane *bulk;

    enum bundle_use use;     /* in this step */
    struct strikes failures; /* bundles that the broker has not accepted */
};

/* Sets b->use.  Call it in each step, before sending. */
void postbag__bundling_step(struct bundling *b, int64_t now_us);
/* Does this result of a bundle say that bundle_topic is forbidden? */
int postbag__bundling_is_forbidden(const struct settled *result);
/* Call this for each bundle's result, once the rows of a failed one are ready again. */
void postbag__bundling_note_result(struct bundling *b, const struct slot *slot,
    const struct settled *result, int64_t now_us);

#endif
