/* SPDX-License-Identifier: MIT */
/* See suspicion.h. */
#include "sender/retry/suspicion.h"

enum { UNRELIABLE_US = 15 * 60 * 1000000, OTHER_LANES_ROWS = 32 };

void postbag__suspicion_link_up(struct suspicion *s)
{
    s->is_up = 1;
    s->is_provisional = 0;
    s->answered = 0;
    s->was_acked = 0;
    s->lost = 0;
}

void postbag__suspicion_answered(
    struct suspicion *s, uint64_t nth, int is_success)
{
    if (nth > s->answered)
        s->answered = nth;
    if (is_success) {
        s->was_acked = 1;
        s->disconnects = 0;
        s->set_aside = 0;
    }
    s->to_isolate -= s->to_isolate > 0;
}

void postbag__suspicion_lost(struct suspicion *s, int64_t seq, uint64_t nth)
{
    if (s->lost == 0 || nth < s->nth) {
        s->oldest = seq;
        s->nth = nth;
    }
    s->lost++;
}

/* ---- the records ---- */

/* Returns the failure record of this message.  If there is none, a new record
 * replaces the oldest. */
static struct suspicion_record *record_of(struct suspicion *s, int64_t seq)
{
    struct suspicion_record *r = s->records;

    for (; r < s->records + SUSPICION_ROWS; r++)
        if (r->seq == seq)
            return r;
    r = &s->records[s->recorded++ % SUSPICION_ROWS];
    *r = (struct suspicion_record){.seq = seq};
    return r;
}

void postbag__suspicion_forget(struct suspicion *s, int64_t seq)
{
    for (uint32_t i = 0; i < s->recorded && i < SUSPICION_ROWS; i++)
        if (s->records[i].seq == seq)
            s->records[i].seq = 0;
}

/* ---- isolating and setting aside ---- */

/* Counts a disconnect, and decides whether to send messages one at a time.  A
 * bad message that always follows an accepted one never adds to s->disconnects.
 * It is caught by its shared_failures instead. */
static void count_disconnect(
    struct suspicion *s, uint32_t lost, enum suspicion_end end)
{
    uint32_t shared = lost > 1 ? ++record_of(s, s->oldest)->shared_failures : 0;

    if (!s->was_acked)
        s->disconnects++;
    if (shared >= SUSPICION_FAILURES || end != SUSPICION_HANG_UP)
        s->disconnects = SUSPICION_DISCONNECTS;
    if (s->disconnects >= SUSPICION_DISCONNECTS && s->to_isolate < lost)
        s->to_isolate = lost;
    /* Sending one at a time has not found this message, because rows of other
     * lanes used up the single sends.  So allow more single sends. */
    if (shared > SUSPICION_FAILURES)
        s->to_isolate = lost + OTHER_LANES_ROWS;
}

/* Counts a failure of the oldest message in flight, and sets it aside after
 * several.  The count is not reset then, so the verdict is repeated if it could
 * not be stored. */
static enum suspicion_verdict count_failure(struct suspicion *s)
{
    if (++record_of(s, s->oldest)->failures < SUSPICION_FAILURES)
        return SUSPICION_NONE;
    s->to_isolate -= s->to_isolate > 0;
    s->set_aside++;
    return SUSPICION_SET_ASIDE;
}

/* Handles a PUBACK timeout.  It counts against the oldest message if the broker
 * has skipped that message.  It also counts if the message was alone in flight,
 * and was being tested or kept others waiting.  If several messages in flight
 * kept others waiting, it counts as a disconnect, so that they are later tried
 * one at a time. */
static enum suspicion_verdict count_timeout(
    struct suspicion *s, uint32_t lost, int blocks_others)
{
    struct suspicion_record *r = record_of(s, s->oldest);

    r->was_skipped |= s->nth < s->answered;
    if (r->was_skipped ||
        (lost == 1 && (suspicion_isolates(s) || blocks_others)))
        return count_failure(s);
    if (blocks_others)
        count_disconnect(s, lost, SUSPICION_HANG_UP);
    return SUSPICION_NONE;
}

/* ---- dead-lettering ---- */

/* Could an outage explain this disconnect?  A broker that objects to a packet
 * hangs up right after its header or its last byte, so a cut elsewhere points to
 * an outage.  A long silence may be an outage too, if the link has had one
 * recently. */
static int may_be_outage(const struct suspicion *s, enum suspicion_end end,
    const struct disconnect *d)
{
    if (end == SUSPICION_BLAME || end == SUSPICION_QUOTA)
        return 0;
    if (d->is_outage || d->transfer == TRANSFER_CUT)
        return 1;
    return (end == SUSPICION_SILENCE || d->transfer == TRANSFER_IDLE) &&
           d->now_us < s->unreliable_until_us;
}

/* Decides what becomes of a suspect that was alone in flight at a disconnect.
 * An exceeded quota only counts one attempt, because other messages may have
 * used up the quota. */
static enum suspicion_verdict judge_suspect(
    struct suspicion *s, enum suspicion_end end, const struct disconnect *d)
{
    /* A timeout of a slow transfer is doubtful, because a proxy accepts all
     * bytes at once, and so hides an outage behind it. */
    int is_doubtful =
        d->has_met_outage || (end == SUSPICION_SILENCE && d->is_slow);

    postbag__suspicion_forget(s, s->oldest);
    if (may_be_outage(s, end, d))
        return SUSPICION_OUTAGE;
    if (!s->was_acked)
        return SUSPICION_RETRY;
    if (end == SUSPICION_QUOTA)
        return SUSPICION_COUNT;
    if (end == SUSPICION_BLAME || !is_doubtful)
        return SUSPICION_DEAD;
    /* A failed reconnect normally shows an outage, and withdraws this count.  It
     * does not if the last byte had just arrived, since the message may have
     * crashed the broker. */
    s->is_provisional = d->transfer != TRANSFER_JUST_DONE;
    return SUSPICION_COUNT;
}

enum suspicion_verdict postbag__suspicion_disconnect(
    struct suspicion *s, enum suspicion_end end, const struct disconnect *d)
{
    uint32_t lost = s->lost;
    int was_provisional = s->is_provisional;

    if (end != SUSPICION_NO_ROWS &&
        (!s->is_up || d->is_outage || d->transfer == TRANSFER_CUT))
        s->unreliable_until_us = d->now_us + UNRELIABLE_US;
    s->is_up = s->is_provisional = 0;
    s->lost = 0;
    if (was_provisional)
        return SUSPICION_OUTAGE;
    if (lost == 0 || end == SUSPICION_NO_ROWS)
        return SUSPICION_NONE;
    if (lost == 1 && d->is_suspect)
        return judge_suspect(s, end, d);
    if (end == SUSPICION_SILENCE)
        return count_timeout(s, lost, d->blocks_others);
    count_disconnect(s, lost, end);
    if (end == SUSPICION_QUOTA && s->was_acked)
        return SUSPICION_NONE; /* other messages used up the quota */
    return lost == 1 ? count_failure(s) : SUSPICION_NONE;
}
