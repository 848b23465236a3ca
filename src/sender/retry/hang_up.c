/* SPDX-License-Identifier: MIT */
/*
 * Decides whether the broker has ended a connection because it refuses a topic.  If
 * so, the topic waits for a probe (probe.c).
 *
 * Some brokers hang up without giving a reason.  A forbidden topic then looks like
 * one bad message at first, and that message becomes a suspect (poison.c).  The
 * topic may be at fault, so the suspect waits for a probe.  Other messages of the
 * topic then decide the matter:
 * - If the broker hangs up on one of them too, the topic is blocked.
 * - If the broker accepts a later one, or a known-good one (known_good.c), the
 *   suspect stops waiting.
 *
 * The topic is not blamed in this way for a message that may be too large.  The
 * size is then the likely cause, and the message would be costly to send as a
 * probe.
 *
 * Without a reason from the broker, the verdict can be wrong:
 * - If a forbidden topic's messages are rare, exceed 8 KiB or share one key, up to 12
 *   of them can become dead instead of waiting.
 * - If the link to a buffering proxy keeps breaking during a large message, that
 *   message becomes dead.  The option dead_requeue_s requeues it once.
 * - If the broker hangs up far into an oversized message on a slow link, the link is
 *   blamed, and the message blocks its key.
 */
#include "sender/retry/retry.h"

#include "base/lesser.h"
#include "mqtt/verdict.h"

/* A disconnect within this time after a refusal is taken to be caused by that
 * refusal. */
enum { HANG_UP_US = 2 * 1000000 };
/* A packet up to this size is cheap enough to send as a probe.  It costs about as
 * much as the TLS handshake of the reconnect that follows a refused probe. */
enum { SMALL_BYTES = 8192 };
/* Limits the search in look_behind().  It examines at most this many held rows, and
 * this many rows of the log. */
enum { WITNESS_ROWS = 4096 };

/* Returns 1 if a hang-up on this message may be blamed on its topic.  For that, the
 * message's size must be an unlikely cause.  One of these must be true:
 * - The packet is small.
 * - The broker has accepted a packet that was at least as large.
 * - The broker has announced its size limit, and we never send a larger packet. */
static int points_to_topic(const struct retry *r, const struct slot *slot)
{
    return postbag__probe_is_patient(r) &&
           (slot->packet <= greater(SMALL_BYTES, r->poison.largest) ||
               r->ctx->link->info.max_packet != 0);
}

/* Returns 1 if the message in `slot` counts as a probe, because the broker was
 * already thought to refuse its topic.
 *
 * The table of topics normally shows this.  But the table is kept only in RAM, and
 * is empty after a restart.  So a parked row also counts as a probe: it was parked
 * because its topic was refused. */
int postbag__hang_up_is_probe(struct retry *r, const struct slot *slot)
{
    const struct topic topic = postbag__probe_topic(r, slot->topic);
    struct held_info row;

    if (topic.is_blocked)
        return postbag__probe_is_blocked(r, slot->topic);
    if (topic.suspects > 0 && points_to_topic(r, slot))
        return 1;
    return topic.accepted == 0 && slot->is_held &&
           postbag__probe_is_patient(r) &&
           postbag__held_info(&r->ctx->dest, slot->seq, &row) == 1 &&
           row.is_parked;
}

/* Call when the broker has sent a DISCONNECT whose reason forbids a topic.
 *
 * If exactly one message was in flight and its topic is to blame, this parks the
 * message and returns 1.  Otherwise it returns 0 or an error.  The parked message
 * is no longer a suspect.  It waits until the relay tests the topic again with a
 * probe. */
static int park_lost(struct retry *r, int reason)
{
    const struct slot *slot = &r->poison.oldest;
    struct entry *e =
        postbag__lane_find(&r->cursor->lanes[slot->lane], slot->seq);
    int is_suspect = slot->is_held && r->flow->is_alone;
    char error[HELD_ERROR_MAX + 1];
    int err = POSTBAG_OK;

    if (r->poison.suspicion.lost != 1 || r->poison.lost_other ||
        !postbag__probe_is_patient(r) ||
        !postbag__probe_note_refusal(r, slot, reason, !is_suspect))
        return 0;
    postbag__probe_note_hang_up(r, slot, reason, 1);
    postbag__describe_refusal(error, reason, "");
    if (is_suspect) {
        err = postbag__held_queue_reschedule(
            r->held, slot->seq, &postbag__parked, error, ATTEMPTS_KEEP);
    } else if (e != NULL && e->state == ENTRY_READY) {
        e->was_refused = 1;
        err =
            postbag__held_queue_add(r->held, slot->lane, e, HOLD_PARKED, error);
    }
    return err == POSTBAG_OK ? 1 : err;
}

/* Looks at the messages that come after the suspect `slot` in its lane.
 *
 * Sets *has_witness if one of them has the suspect's topic, but not its key.
 * Sending that message will show whether the broker refuses the whole topic.  A
 * message with the same key is of no use, because it must wait for the suspect.
 *
 * Sets *keeps_order if the suspect can become dead now and be requeued later,
 * without breaking the order of its key.  That is so in two cases:
 * - The suspect has no key.
 * - The key's next message has the same topic.  park_suspect requeues the suspect
 *   only after finding that the whole topic is refused.  In that case the next
 *   message has not got through either, and the rest of the key waits behind it. */
static int look_behind(struct retry *r, const struct slot *slot,
    int64_t *has_witness, int64_t *keeps_order)
{
    return SQL_GET(r->ctx->db,
        "WITH later AS (SELECT * FROM (SELECT seq, topic, key FROM outbox_held"
        "  WHERE dest = ?1 AND seq > ?2 AND priority = ?3 AND state <> 'dead'"
        "  LIMIT ?5) UNION ALL SELECT seq, topic, key FROM outbox"
        "  WHERE seq > ?4 AND seq <= ?4 + ?5 AND priority = ?3"
        "  AND ifnull(dest, ?1) = ?1)"
        " SELECT EXISTS (SELECT 1 FROM later WHERE topic = s.topic"
        "  AND ifnull(key <> s.key, 1)), s.key ISNULL OR"
        " (SELECT topic IS s.topic FROM later"
        "  WHERE key = s.key ORDER BY seq) IS 1"
        " FROM outbox_held s WHERE dest = ?1 AND seq = ?2",
        SQL_TEXT(r->ctx->dest.name), SQL_INT(slot->seq), SQL_INT(slot->lane),
        SQL_INT(greater(slot->seq, r->cursor->lanes[slot->lane].acked)),
        SQL_INT(WITNESS_ROWS), SQL_TO(has_witness), SQL_TO(keeps_order));
}

/*
 * Call when the broker has hung up without a reason.  If a suspect was in flight and
 * its topic may be the cause, this parks the suspect and returns 1.  Otherwise it
 * returns 0 or an error.
 *
 * The suspect stays parked until another message of its topic shows whether the
 * broker refuses the whole topic.  But there may be no such message to send
 * (look_behind).  The topic's first suspect is then taken for a bad message and
 * becomes dead, provided that the broker has accepted a message on this connection.
 *
 * If the broker later hangs up on a second suspect of that topic, the topic was at
 * fault after all.  The second suspect is parked.  The first suspect is requeued,
 * unless that could break the order of its key.
 */
static int park_suspect(struct retry *r)
{
    const struct slot *slot = &r->poison.oldest;
    const struct topic topic = postbag__probe_topic(r, slot->topic);
    int is_second = topic.given_up != 0 && topic.given_up != slot->seq;
    struct held_info row;
    int err;

    if (r->poison.suspicion.lost != 1 || !points_to_topic(r, slot) ||
        topic.accepted >= slot->seq)
        return 0;
    err = postbag__held_info(&r->ctx->dest, slot->seq, &row);
    if (err < 0 || !row.is_suspect)
        return err < 0 ? err : 0;
    if (r->poison.suspicion.was_acked && !is_second && !topic.is_blocked &&
        !topic.is_forbidden) {
        int64_t has_witness = 0;
        int64_t keeps_order = 0;

        err = look_behind(r, slot, &has_witness, &keeps_order);
        if (err != POSTBAG_OK)
            return err;
        if (!has_witness) {
            postbag__probe_note_given_up(r, slot, keeps_order != 0);
            return 0;
        }
    }
    err = is_second && topic.may_return
              ? postbag__held_queue_revive(r->held, topic.given_up)
              : POSTBAG_OK;
    if (err == POSTBAG_OK && !row.is_parked)
        err = postbag__held_queue_reschedule(
            r->held, slot->seq, &postbag__parked, NULL, ATTEMPTS_KEEP);
    if (err != POSTBAG_OK)
        return err;
    postbag__probe_note_hang_up(r, slot, 0, is_second);
    return 1;
}

int postbag__hang_up_follows_denial(const struct retry *r)
{
    return r->poison.suspicion.is_up && r->poison.denied_us != 0 &&
           sender_now_us(r->ctx) < r->poison.denied_us + HANG_UP_US;
}

/* Returns the reason of the broker's DISCONNECT if it forbids a topic, or 0. */
static int denial_of(const struct link *l, enum suspicion_end end)
{
    return end == SUSPICION_BLAME && postbag__is_denial(l->lost.reason)
               ? l->lost.reason
               : 0;
}

static int denied_topic_waits(struct retry *r)
{
    return postbag__hang_up_follows_denial(r) &&
           !slot_is_batch(&r->poison.denied) &&
           postbag__probe_is_waiting(r, &r->poison.denied);
}

int postbag__retry_expects_hang_up(struct retry *r, enum suspicion_end end)
{
    return (end == SUSPICION_HANG_UP || denial_of(r->ctx->link, end) != 0) &&
           (r->poison.lost_probe.seq != 0 || denied_topic_waits(r));
}

int postbag__hang_up_is_refusal(struct retry *r, enum suspicion_end end)
{
    const struct link *l = r->ctx->link;
    const struct poison *p = &r->poison;
    int reason = denial_of(l, end);

    if ((end != SUSPICION_HANG_UP && reason == 0) || l->is_outage ||
        !p->suspicion.is_up)
        return 0;
    if (denied_topic_waits(r))
        postbag__probe_note_hang_up(r, &p->denied, r->probe.reason, 1);
    else if (p->lost_probe.seq != 0)
        postbag__probe_note_hang_up(r, &p->lost_probe, reason, 1);
    else
        return reason != 0 ? park_lost(r, reason) : park_suspect(r);
    return 1;
}
