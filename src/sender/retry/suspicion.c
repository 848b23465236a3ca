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

/* Counts a disconnect, and decides whether to send messages one at a time.  Either
 * of two counters can start that.
 *
 * s->disconnects counts the connections in a row on which the broker accepted no
 * message.  It misses a bad message if the broker accepts some other message on
 * each connection.
 *
 * So each message also has its own counter, shared_failures.  It rises when a
 * connection ends while that message is the oldest of several in flight. */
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
    /* s->to_isolate counts down the messages that are still to be sent one at a
     * time, whatever their lane.  The oldest message has failed before, and the
     * countdown was then set so that this message would be sent alone.  Yet it was
     * again in flight with others.  So messages of other lanes must have brought the
     * countdown to 0 first.  This time, start higher to allow for those lanes. */
    if (shared > SUSPICION_FAILURES)
        s->to_isolate = lost + OTHER_LANES_ROWS;
}

/* Counts a failure of the oldest message in flight.  After SUSPICION_FAILURES
 * failures, returns SUSPICION_SET_ASIDE: the caller should hold the message as a
 * suspect.  The count is not reset, because the caller may be unable to hold the
 * message.  The next failure then gives the same verdict again. */
static enum suspicion_verdict count_failure(struct suspicion *s)
{
    if (++record_of(s, s->oldest)->failures < SUSPICION_FAILURES)
        return SUSPICION_NONE;
    s->to_isolate -= s->to_isolate > 0;
    s->set_aside++;
    return SUSPICION_SET_ASIDE;
}

/* Handles a PUBACK timeout.  `lost` is the number of messages that were in flight,
 * and so got no answer. */
static enum suspicion_verdict count_timeout(
    struct suspicion *s, uint32_t lost, int blocks_others)
{
    struct suspicion_record *r = record_of(s, s->oldest);

    r->was_skipped |= s->nth < s->answered;
    /* Blame the oldest message in flight in these cases:
     * - The broker has skipped it and answered a later message.
     * - It was alone in flight because we are sending one at a time.
     * - It was alone in flight, and other messages were waiting for it. */
    if (r->was_skipped ||
        (lost == 1 && (suspicion_isolates(s) || blocks_others)))
        return count_failure(s);
    /* No single message can be blamed yet.  If other messages had to wait, count
     * the timeout as a disconnect.  Repeated disconnects make us send one message
     * at a time. */
    if (blocks_others)
        count_disconnect(s, lost, SUSPICION_HANG_UP);
    return SUSPICION_NONE;
}

/* ---- dead-lettering ---- */

/* Returns 1 if an outage could explain this disconnect.  There are three signs:
 * - The transport reports that the network failed.
 * - The connection broke in the middle of the packet.  A broker that objects to a
 *   packet would hang up right after its header or its last byte.
 * - The connection ended after a long silence, and the link has recently had an
 *   outage. */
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
 *
 * If the broker reports an exceeded quota, the suspect only uses one attempt and
 * does not die at once.  Other messages may have used up that quota. */
static enum suspicion_verdict judge_suspect(
    struct suspicion *s, enum suspicion_end end, const struct disconnect *d)
{
    /* In two cases, a single failure does not prove that the message is bad:
     * - An outage has interrupted this message before.
     * - A slow transfer has timed out.  The cause may be an outage behind a proxy.
     *   We cannot see such an outage, because the proxy accepts all our bytes at
     *   once. */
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
    /* Count the attempt provisionally.  If the next connect fails, the disconnect
     * is taken to be an outage, and the attempt is taken back.
     *
     * But the attempt counts for good if the disconnect came right after the
     * message's last byte.  In that case the message may have crashed the broker,
     * which would also make the next connect fail. */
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
