/* SPDX-License-Identifier: MIT */
/*
 * Finds a message that causes disconnects or crashes.  suspicion.h has the rules
 * for disconnects, and crash_marks.h has the rules for crashes.
 *
 * Such a *suspect* is moved to the held queue, with an error text that marks it as
 * a suspect.  It is then sent alone.  It can become dead only if it fails on a
 * connection on which the broker has accepted another message.
 *
 * A broker may also hang up because it refuses a topic.  hang_up.c decides that
 * first, and no message is blamed then.
 */
#include "sender/retry/retry.h"

#include <stdio.h>

#include "base/config.h"
#include "base/lesser.h"
#include "mqtt/verdict.h"

/* A suspect waits for another message's PUBACK, which proves that the connection
 * works.  Once the connection is this old, the suspect may stop waiting (see
 * may_try_suspect). */
enum { YOUNG_US = 5 * 1000000 };
/* A topic is blocked when this many of its messages in a row have become suspects.
 * This applies even if hang_up.c does not blame the topic. */
enum { TOPIC_SUSPECTS = 12 };
/* The relay reconnects quickly after the broker has hung up on a suspect.  After
 * this many such hang-ups in a row, it uses the normal reconnect backoff. */
enum { QUICK_SUSPECTS = 8 };

static const struct {
    const char *suspect, *dead;
} errors[] = {
    [SUSPICION_HANG_UP] = {HELD_HANG_UP_SUSPECT, HELD_HANG_UP_DEAD},
    [SUSPICION_BLAME] = {HELD_HANG_UP_SUSPECT, HELD_HANG_UP_DEAD},
    [SUSPICION_QUOTA] = {HELD_QUOTA_SUSPECT, HELD_QUOTA_DEAD},
    [SUSPICION_SILENCE] = {HELD_SILENCE_SUSPECT, HELD_SILENCE_DEAD},
};

int postbag__poison_set_aside(
    struct retry *r, int lane, int64_t seq, const char *error)
{
    struct entry *e = postbag__lane_find(&r->cursor->lanes[lane], seq);
    const struct due soon = postbag__held_queue_backoff(r->held, 1);
    int err = e != NULL && e->state == ENTRY_READY
                  ? postbag__held_queue_add(r->held, lane, e, HOLD_RETRY, error)
                  : postbag__held_queue_reschedule(
                        r->held, seq, &soon, error, ATTEMPTS_KEEP);

    if (err == POSTBAG_OK)
        postbag__log(r->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "message %lld is set aside: %s", (long long)seq, error);
    return err;
}

/* ---- results ---- */

static void update_flow(struct retry *r)
{
    const struct suspicion *s = &r->poison.suspicion;

    postbag__flow_note_suspicion(r->flow, suspicion_isolates(s), s->answered);
}

void postbag__retry_link_up(struct retry *r)
{
    postbag__suspicion_link_up(&r->poison.suspicion);
    r->poison.lost_other = r->poison.has_deferred = 0;
    r->poison.denied_us = r->poison.lost_probe.seq = 0;
    update_flow(r);
    postbag__probe_link_up(r);
}

void postbag__poison_note_lost(struct retry *r, const struct slot *slot)
{
    struct poison *p = &r->poison;

    postbag__suspicion_lost(&p->suspicion, slot->seq, slot->nth);
    if (p->suspicion.nth == slot->nth)
        p->oldest = *slot;
    p->lost_other |= slot_is_batch(slot) || slot->is_resend;
    if (p->lost_probe.seq == 0 && !r->flow->is_alone &&
        postbag__hang_up_is_probe(r, slot))
        p->lost_probe = *slot;
}

void postbag__poison_note_answer(
    struct retry *r, const struct slot *slot, const struct settled *result)
{
    struct poison *p = &r->poison;

    /* If the broker accepts a message after a suspect was set aside or a topic was
     * refused, then that suspect or topic caused the disconnects.  The search for
     * the cause is over. */
    if (result->err == POSTBAG_OK && p->suspicion.set_aside + p->hang_ups > 0)
        p->searches = 0;
    postbag__suspicion_forget(&p->suspicion, slot->seq);
    postbag__suspicion_answered(
        &p->suspicion, slot->nth, result->err == POSTBAG_OK);
    update_flow(r);
    if (result->err == POSTBAG_OK) {
        p->hang_ups = p->failed_suspects = 0;
        p->largest = (uint32_t)greater(p->largest, slot->packet);
    } else if (postbag__is_denial(result->reason)) {
        p->denied = *slot;
        p->denied_us = sender_now_us(r->ctx);
    }
}

/* ---- after a disconnect ---- */

int64_t postbag__retry_oldest_lost(const struct retry *r)
{
    return r->poison.suspicion.lost > 0 ? r->poison.suspicion.oldest : 0;
}

/* If err is OK, shortens the reconnect backoff.  A quick reconnect should work
 * now, because the message suspected of the disconnects is set aside.  But many
 * suspects suggest that the link itself is at fault, so each further suspect
 * shortens the backoff less.  Returns err. */
static int ease_link(struct retry *r, int err)
{
    uint32_t aside = r->poison.suspicion.set_aside;

    if (err == POSTBAG_OK)
        postbag__link_ease(r->ctx->link, sender_now_us(r->ctx),
            aside > 0 ? aside : 1, "the suspected message was set aside");
    return err;
}

/* Returns 1 if other messages had to wait for this one, either because the send
 * window was full or because they have the same key. */
static int blocks_others(struct retry *r, const struct slot *slot)
{
    struct lane *l = &r->cursor->lanes[slot->lane];
    const struct entry *e = postbag__lane_find(l, slot->seq);

    if (r->flow->is_blocking || postbag__flow_is_throttled(r->flow))
        return r->flow->is_blocking;
    return e != NULL && postbag__lane_has_follower(l, e);
}

/* Counts a new suspect against its topic, and blocks the topic if there are
 * many. */
static void note_suspect(struct retry *r)
{
    const struct slot *slot = &r->poison.oldest;

    postbag__probe_note_suspect(r, slot);
    if (postbag__probe_topic(r, slot->topic).suspects >= TOPIC_SUSPECTS)
        postbag__probe_note_hang_up(r, slot, 0, 1);
}

static int apply_verdict(struct retry *r, enum suspicion_end end)
{
    struct suspicion *s = &r->poison.suspicion;
    int64_t seq = s->oldest;
    struct held_info row = {0};
    int found = s->lost == 1 ? postbag__held_info(&r->ctx->dest, seq, &row) : 0;
    const struct disconnect d = {.now_us = sender_now_us(r->ctx),
        .is_suspect = row.is_suspect != 0,
        .has_met_outage = row.has_met_outage != 0,
        .is_outage = r->ctx->link->is_outage,
        .transfer = r->flow->transfer.state,
        .is_slow = r->flow->transfer.packet > r->flow->bulk.bytes,
        .blocks_others = blocks_others(r, &r->poison.oldest)};
    int err;

    if (found < 0)
        return found;
    switch (postbag__suspicion_disconnect(s, end, &d)) {
    case SUSPICION_NONE:
        return POSTBAG_OK;
    case SUSPICION_SET_ASIDE:
        err = postbag__poison_set_aside(r, r->poison.oldest.lane, seq,
            d.now_us < s->unreliable_until_us ? HELD_OUTAGE_SUSPECT
                                              : errors[end].suspect);
        /* If the write has failed, the same verdict comes again.  The message must
         * not count as its topic's second suspect then. */
        if (err == POSTBAG_OK && end == SUSPICION_HANG_UP && !d.is_outage)
            note_suspect(r);
        return ease_link(r, err);
    case SUSPICION_RETRY:
        return postbag__held_queue_reschedule(
            r->held, seq, NULL, NULL, ATTEMPTS_KEEP);
    case SUSPICION_OUTAGE:
        return postbag__held_queue_reschedule(
            r->held, seq, NULL, HELD_OUTAGE_SUSPECT, ATTEMPTS_RESET);
    case SUSPICION_COUNT:
        /* An outage, and not the suspect, may have ended this connection.
         * Reconnect soon to find out.  If the reconnect fails too, the disconnect
         * is not counted against the suspect. */
        if (s->is_provisional)
            (void)ease_link(r, POSTBAG_OK);
        if (row.attempts >= SUSPICION_FAILURES - (end == SUSPICION_QUOTA))
            break;
        return postbag__held_queue_reschedule(r->held, seq, NULL,
            end == SUSPICION_QUOTA ? HELD_QUOTA_SUSPECT : HELD_OUTAGE_SUSPECT,
            ATTEMPTS_COUNT);
    case SUSPICION_DEAD:
        break;
    }
    /* Unless the broker has blamed the message, a hidden outage may be the cause.  So
     * the option dead_requeue_s applies. */
    return ease_link(r, postbag__held_queue_dead_letter(r->held, seq,
                            errors[end].dead, end != SUSPICION_BLAME));
}

/*
 * Shortens the reconnect backoff after a hang-up that a message may have caused.
 *
 * is_refused means that the broker hung up to refuse a topic.  That topic's
 * messages are now kept back until the next probe, so a new connection should work.
 *
 * Otherwise the cause is still unknown, and finding it takes several connections.
 * So the backoff is reset, even if a long outage has raised it, and grows more
 * slowly than usual.  It still reaches its maximum if no cause is found.
 */
static void reconnect_sooner(struct retry *r, int is_refused, int64_t age_us)
{
    struct poison *p = &r->poison;
    int64_t now_us = sender_now_us(r->ctx);
    int was_stable = p->suspicion.was_acked &&
                     age_us >= (int64_t)r->ctx->config->stable_ms * 1000;

    /* Do not shorten the backoff once the broker has hung up on more than
     * QUICK_SUSPECTS suspects in a row.  Without this limit, suspects of many topics
     * could keep the relay reconnecting rapidly.
     *
     * This needs its own counter, because p->hang_ups is reset when a connection has
     * lasted YOUNG_US.  A suspect often waits that long before it is sent. */
    if (is_refused && r->flow->is_alone && age_us < INT64_C(2) * YOUNG_US &&
        ++p->failed_suspects > QUICK_SUSPECTS)
        return;
    if (age_us >= YOUNG_US)
        p->hang_ups = 0;
    if (was_stable)
        p->searches = 0;
    if (is_refused)
        postbag__link_ease(r->ctx->link, now_us, ++p->hang_ups,
            "the broker hung up over a refused message");
    else
        postbag__link_ease(r->ctx->link, now_us,
            1 + p->searches++ / SUSPICION_FAILURES,
            "a message may have caused the disconnect");
}

int postbag__retry_link_ended(struct retry *r, enum suspicion_end end)
{
    struct poison *p = &r->poison;
    int64_t age_us = sender_now_us(r->ctx) - r->ctx->link->up_us;
    int may_be_message =
        (p->suspicion.lost > 0 || postbag__hang_up_follows_denial(r)) &&
        !r->ctx->link->is_outage &&
        (end == SUSPICION_HANG_UP || end == SUSPICION_BLAME);
    int tries = postbag__known_good_link_ended(r, end);
    int refused;
    int err;

    postbag__marks_note_disconnect(&r->cursor->marks);
    refused = tries > 0 ? 0 : postbag__hang_up_is_refusal(r, end);
    err = apply_verdict(
        r, refused || tries > 0 || p->lost_other ? SUSPICION_NO_ROWS : end);
    if (err == POSTBAG_OK && tries > 0) {
        const struct due again = postbag__held_queue_backoff(r->held, tries);

        err = ease_link(r, postbag__held_queue_reschedule(r->held,
                               p->oldest.seq, &again, NULL, ATTEMPTS_KEEP));
    }
    if (refused == 1 || may_be_message)
        reconnect_sooner(r, refused == 1, age_us);
    p->deferrals += (uint32_t)p->has_deferred;
    p->has_deferred = 0;
    p->lost_probe.seq = 0;
    update_flow(r);
    if (refused < 0 || err != POSTBAG_OK)
        return refused < 0 ? refused : err;
    return postbag__retry_save(r, sender_now_us(r->ctx), 1);
}

/* ---- before a send ---- */

/* Returns 1 if a suspect may be sent now; age_us is the age of the connection.
 * Normally the suspect waits for another message's PUBACK, which proves that
 * the connection works.  It stops waiting when such a PUBACK is unlikely to
 * come:
 * - The held queue is at its limit, so other messages cannot be sent.
 * - A known-good message is due, and is sent in the suspect's place.
 * - There is a backlog, but nothing is in flight after YOUNG_US.  The backlog
 *   is then stuck, for example behind an older message of the same key.
 * - There is no backlog, and the connection is at least YOUNG_US old.
 * - There is no backlog, and several connections have ended while the suspect
 *   waited.  Another message may be causing those disconnects. */
static int may_try_suspect(struct retry *r, int64_t age_us)
{
    if (r->poison.suspicion.was_acked || r->held->limit.is_reached ||
        r->known_good.is_due)
        return 1;
    if (postbag__cursor_has_backlog(r->cursor))
        return age_us >= YOUNG_US && r->flow->window.used == 0;
    return age_us >= YOUNG_US || r->poison.deferrals >= SUSPICION_FAILURES;
}

int postbag__poison_check_held(
    struct retry *r, int64_t seq, int64_t now_us, struct held_info *out)
{
    const struct postbag_config *config = r->ctx->config;
    int64_t age_us = now_us - r->ctx->link->up_us;
    const struct crash_marks *marks = &r->cursor->marks;
    int found = postbag__held_info(&r->ctx->dest, seq, out);

    if (found < 0)
        return found;
    /* Prefer the row's crash count in RAM, because the count in the database may be
     * one too high.  The stored count is raised before a send, in case the process
     * dies during that send.  An earlier attempt may have raised it and then not
     * sent the row. */
    if (marks->marks[MARK_HELD].seq == seq)
        out->crashes = postbag__marks_crashes(marks, MARK_HELD, seq);
    if (out->crashes - CRASHES_SUSPECT >=
        max_attempts_of(config->max_attempts)) {
        char error[HELD_ERROR_MAX + 1];
        int err;

        (void)snprintf(error, sizeof(error), HELD_CRASH_DEAD_FORMAT,
            (int)out->crashes - CRASHES_SUSPECT);
        err = postbag__held_queue_dead_letter(r->held, seq, error, 0);
        postbag__flow_note_more(r->flow);
        return err == POSTBAG_OK ? ATTEMPT_SETTLED : err;
    }
    if (out->is_suspect && !(may_try_suspect(r, age_us) &&
                               postbag__flow_clear_values(r->flow, now_us))) {
        /* The suspect cannot be sent yet.  A parked row is offered only once per
         * round of probes, so a parked suspect would now have to wait for the next
         * round.  To avoid that, unpark it by setting its retry time to now. */
        const struct due now = sender_due_in(r->ctx, 0);
        int err = out->is_parked ? postbag__held_queue_reschedule(
                                       r->held, seq, &now, NULL, ATTEMPTS_KEEP)
                                 : POSTBAG_OK;

        r->poison.has_deferred = 1;
        return err == POSTBAG_OK ? ATTEMPT_SKIPPED : err;
    }
    /* A row that is suspected of crashes waits until the connection is stable_ms
     * old.  Crashes with other causes, such as a failing power supply, usually
     * come soon after the start.  A crash after this wait is more likely the row's
     * fault. */
    if (out->crashes >= CRASHES_SUSPECT &&
        (age_us < (int64_t)config->stable_ms * 1000 ||
            !may_try_suspect(r, age_us)))
        return ATTEMPT_SKIPPED;
    return ATTEMPT_PROCEED;
}

/* Records that the row is about to be sent, so that a crash can be blamed on the
 * row.
 *
 * Once a row is suspected of crashes, further crashes can make it dead, so they
 * need stronger evidence.  They count against the row only if the broker has
 * accepted another message on this connection.  That shows that the relay can send
 * other rows without crashing. */
int postbag__poison_mark(
    struct retry *r, int which, int64_t seq, const struct held_info *against)
{
    struct crash_marks *m = &r->cursor->marks;
    int err;

    if (against->is_suspect)
        r->poison.deferrals = 0;
    if (r->flow->window.used == 0)
        postbag__marks_note_alone(m, which, seq);
    postbag__marks_note_send(m, which, seq, (int)against->crashes,
        against->crashes < CRASHES_SUSPECT || r->poison.suspicion.was_acked);
    if (!postbag__marks_are_unsaved(m))
        return POSTBAG_OK;
    /* The next relay would overlook the mark of a row that is stored as 'behind'. */
    err = postbag__held_queue_save_row(r->held, seq);
    if (err == POSTBAG_OK)
        err = postbag__cursor_save(r->cursor, 0, 1);
    /* A saved mark stays, so that the next attempt needs no write. */
    if (postbag__marks_are_unsaved(m))
        postbag__marks_note_unsent(m, which, seq);
    return err == POSTBAG_OK ? postbag__held_queue_trim(r->held) : err;
}
