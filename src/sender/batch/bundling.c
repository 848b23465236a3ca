/* SPDX-License-Identifier: MIT */
/* See bundling.h. */
#include "sender/batch/bundling.h"

#include "base/log.h"
#include "mqtt/verdict.h"
#include "sender/key_order.h"

void postbag__bundling_step(struct bundling *b, int64_t now_us)
{
    int was_off = b->use == BUNDLES_OFF;

    b->use = strikes_allow(&b->failures, now_us)
                 ? postbag__receipts_bundle_use(b->receipts, now_us)
                 : BUNDLES_OFF;
    if (was_off == (b->use == BUNDLES_OFF))
        return;
    for (uint32_t k = 0; k < b->bulk->count; k++)
        postbag__key_forget_topic(postbag__lane_at(b->bulk, k));
}

int postbag__bundling_is_forbidden(const struct settled *result)
{
    return result->err == POSTBAG_EREFUSED &&
           postbag__is_denial(result->reason);
}

void postbag__bundling_note_result(struct bundling *b, const struct slot *slot,
    const struct settled *result, int64_t now_us)
{
    int is_forbidden = postbag__bundling_is_forbidden(result);
    const struct strike failure = {
        .mark = slot->sent_us, .newest = now_us, .is_certain = is_forbidden};

    if (result->err == POSTBAG_EREFUSED)
        postbag__key_note_refusal(b->bulk);
    if (result->err == POSTBAG_OK)
        strikes_clear(&b->failures);
    else if (postbag__strikes_add(&b->failures, failure, now_us))
        postbag__log(b->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "bundles are paused: the broker %s %s",
            is_forbidden ? "forbids" : "has accepted none on",
            b->ctx->config->bundle_topic);
}
