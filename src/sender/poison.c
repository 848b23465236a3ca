/* SPDX-License-Identifier: MIT */
/* See poison.h. */
#include "sender/poison.h"

#include <string.h>

void postbag__poison_forget_crashes(struct poison *p)
{
    memset(&p->crashes, 0, sizeof(p->crashes));
    p->is_probing = p->has_probed = 0;
}

int postbag__poison_load(
    struct poison *p, const struct lane lanes[POSTBAG__LANES])
{
    int err;

    postbag__poison_forget_crashes(p);
    if (!p->ctx->lease->follows_crash)
        return POSTBAG_OK;
    err = postbag__trial_store_load(&p->store, lanes, &p->crashes);
    if (err != POSTBAG_OK)
        return err;
    postbag__trial_begin(&p->crashes, p->ctx->config->window);
    p->is_probing = p->has_probed = postbag__trial_isolates(&p->crashes);
    if (p->is_probing)
        postbag__log(p->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "the relay crashed twice with the same messages in flight; sending"
            " one message at a time in case one of them is the cause");
    return POSTBAG_OK;
}

int postbag__poison_isolates(const struct poison *p)
{
    return suspicion_isolates(&p->disconnects) ||
           postbag__trial_isolates(&p->crashes);
}

/* Batches hold more rows than the window that is probed after two crashes. */
int postbag__poison_allows_batch(const struct poison *p, int lane, int64_t seq)
{
    return !postbag__poison_isolates(p) &&
           !(p->has_probed && seq <= p->crashes.marks[lane].upto);
}

/* A crash counts against a suspect only if the broker has accepted others. */
int postbag__poison_mark(
    struct poison *p, int which, int64_t seq, int deaths, int is_alone)
{
    int counts = !postbag__trial_is_suspect(deaths) || p->disconnects.was_acked;

    if (is_alone)
        postbag__trial_sends_alone(&p->crashes, which, seq);
    postbag__trial_sends(&p->crashes, which, seq, deaths, counts);
    return postbag__trial_owes(&p->crashes);
}

void postbag__poison_note_result(
    struct poison *p, const struct slot *slot, int err, int is_judged)
{
    if (err != POSTBAG_OK && err != POSTBAG_EREFUSED) {
        postbag__suspicion_lost(&p->disconnects, slot->seq, slot->nth);
        p->lost_batch |= slot->more != 0;
        return;
    }
    postbag__trial_answered(
        &p->crashes, slot->is_held ? TRIAL_HELD : slot->lane, slot->seq);
    if (!is_judged)
        return;
    postbag__suspicion_forget(&p->disconnects, slot->seq);
    postbag__suspicion_answered(&p->disconnects, slot->nth, err == POSTBAG_OK);
}

int postbag__poison_held_deaths(struct poison *p, int64_t seq)
{
    int deaths = postbag__trial_store_deaths(&p->store, seq);

    /* marked but not sent: the stored count is one too high */
    if (deaths >= 0 && p->crashes.marks[TRIAL_HELD].seq == seq)
        return postbag__trial_deaths(&p->crashes, TRIAL_HELD, seq);
    return deaths;
}

int postbag__poison_write(struct poison *p)
{
    const struct due retry =
        sender_due_in(p->ctx, p->ctx->config->retry_cap_ms);

    return postbag__trial_store_save(&p->store, &p->crashes, &retry);
}

void postbag__poison_saved(
    struct poison *p, const struct lane lanes[POSTBAG__LANES])
{
    for (int i = 0; i < POSTBAG__LANES; i++)
        postbag__trial_passed(&p->crashes, i, lanes[i].acked);
    postbag__trial_saved(&p->crashes);
    if (!p->is_probing || postbag__trial_isolates(&p->crashes))
        return;
    p->is_probing = 0;
    postbag__log(p->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "the messages in flight at the crash are settled; back to the window");
}
