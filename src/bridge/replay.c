/* SPDX-License-Identifier: MIT */
#include "bridge/replay.h"

#include <assert.h>

#include "base/hash.h"
#include "base/mem.h"

/* The layout of a slot in the hash table of topics.  An empty slot is 0.  In a used
 * slot, the high bits are a part of the topic's hash, called the tag.  The low bits
 * count the retained messages that have arrived on that topic since the last
 * SUBACK. */
enum {
    COUNT_BITS = 3,
    COUNT_MASK = 7,
    COUNT_MAX = 6,
    /* A special count: the broker should have no retained value for this topic. */
    RULED_OUT = 7,
    SLOTS_MAX = 1 << 18
};

/* A replay is the retained values that a broker sends after a SUBSCRIBE.  These
 * are its time limits.  MARKED_* applies to a broker that marks the replayed
 * values with our Subscription Identifier, and UNMARKED_* to other brokers. */
enum {
    /* The replay counts as over after a silence of this length. */
    MARKED_QUIET_US = 200000,
    UNMARKED_QUIET_US = 2000000,
    /* These cap the length of a replay, measured from the SUBSCRIBE.  Once this
     * time has passed, further messages no longer prolong the replay. */
    MARKED_MAX_US = 900000000,
    UNMARKED_MAX_US = 60000000
};

/* Returns the part of a topic's hash that its table slot stores.  The top bit is
 * set, because a slot of 0 means empty. */
static uint32_t tag_of(uint64_t topic)
{
    return (uint32_t)(topic ^ topic >> 32) << COUNT_BITS | 0x80000000u;
}

/* Returns the slot with this tag, or the empty slot where it belongs. */
static uint32_t *slot_of(const struct replay *r, uint32_t tag)
{
    size_t i = (tag >> COUNT_BITS) % r->size;

    assert(2 * r->used <= r->size); /* an empty slot exists, so the loop ends */
    while (r->topics[i] != 0 && r->topics[i] >> COUNT_BITS != tag >> COUNT_BITS)
        i = (i + 1) % r->size;
    return &r->topics[i];
}

/* Doubles the table.  Returns 0 if it is at its limit, or out of memory. */
static int grow(struct replay *r)
{
    struct replay larger = {.size = r->size == 0 ? 64 : 2 * r->size};

    if (larger.size <= SLOTS_MAX)
        larger.topics = postbag__alloc(larger.size * sizeof(uint32_t));
    if (larger.topics == NULL)
        return 0;
    for (size_t i = 0; i < r->size; i++)
        if (r->topics[i] != 0)
            *slot_of(&larger, r->topics[i]) = r->topics[i];
    postbag__free(r->topics);
    r->topics = larger.topics;
    r->size = larger.size;
    return 1;
}

/* Adds the topic to the hash table if it is new, and returns its slot.  If the
 * table is full, returns NULL and marks the table as incomplete. */
static uint32_t *list_topic(struct replay *r, uint64_t topic)
{
    if (2 * r->used >= r->size && !grow(r)) {
        r->is_complete = 0;
        return NULL;
    }
    uint32_t *slot = slot_of(r, tag_of(topic));

    if (*slot == 0) {
        *slot = tag_of(topic);
        r->used++;
    }
    return slot;
}

void replay_rule_out(struct replay *r, uint64_t topic)
{
    uint32_t *slot = r->is_complete ? list_topic(r, topic) : NULL;

    if (slot != NULL)
        *slot |= RULED_OUT;
}

int replay_lacks(const struct replay *r, uint64_t topic)
{
    return r->is_complete && (r->size == 0 || *slot_of(r, tag_of(topic)) == 0);
}

void replay_drop_list(struct replay *r)
{
    postbag__free(r->topics);
    r->topics = NULL;
    r->size = r->used = 0;
    r->is_complete = 0;
}

void replay_reset(struct replay *r, int is_over, int is_full)
{
    replay_drop_list(r);
    if (r->asked_us != 0) { /* we subscribed on the connection that ended */
        r->was_cut = !is_over;
        r->has_overflowed = !is_over && is_full;
    }
    *r = (struct replay){.was_marked = r->was_marked,
        .was_cut = r->was_cut,
        .has_overflowed = r->has_overflowed,
        .active_us = INT64_MAX};
}

void replay_asked(struct replay *r, int64_t now_us)
{
    for (size_t i = 0; i < r->size; i++)
        r->topics[i] &= ~(uint32_t)COUNT_MASK;
    r->is_first = r->asked_us == 0;
    r->has_overflowed &= r->is_first;
    r->asked_us = now_us;
    r->active_us = INT64_MAX;
}

/* Records that the SUBACK has arrived.  The replay counts as over after a
 * silence, which is measured from active_us.  If has_filters is 0, we
 * subscribed to nothing, and no retained values will come.  active_us is then
 * set so far in the past that the replay is over at once. */
void replay_answered(struct replay *r, int64_t now_us, int has_filters)
{
    r->round_trip_us = now_us - r->asked_us;
    r->active_us = has_filters ? now_us : r->asked_us - UNMARKED_QUIET_US;
}

/* Returns when the wait for the broker's retained values ends.  The wait includes
 * one round trip, because the broker may hold back further values until it gets
 * our PUBACKs. */
int64_t replay_end_us(const struct replay *r)
{
    if (r->active_us == INT64_MAX)
        return INT64_MAX;
    return r->active_us + r->round_trip_us +
           (r->was_marked ? MARKED_QUIET_US : UNMARKED_QUIET_US);
}

/* Guesses whether a retained message is newly published, or is an old value that
 * the broker replays after our SUBSCRIBE.  Call this only for a message that lacks
 * POSTBAG_HINT_REPLAY, the mark of a replayed value.  The guess relies on how this
 * broker has behaved so far.  is_open is set while the replay may still be going
 * on. */
static enum origin guess_unmarked(struct replay *r,
    const struct postbag_frame *f, unsigned hints, int is_open)
{
    int has_id = (hints & POSTBAG_HINT_HAS_ID) != 0;

    /* Some brokers put a Subscription Identifier on all messages except replayed
     * values.  If this broker has behaved that way so far, a message without an
     * identifier is a replayed value. */
    if (r->omits_ids && r->has_ids && !has_id)
        return ORIGIN_REPLAY;
    /* The last connection ended while the broker was still sending its retained
     * values.  This redelivered message may be one of those values. */
    if (f->dup && r->was_cut && !r->was_marked)
        return ORIGIN_UNSURE;
    if (!is_open || !r->is_expected)
        return ORIGIN_NEW;
    /* The code below takes a missing Subscription Identifier as the sign of a
     * replayed value.  That sign is unreliable before the SUBACK, and with a broker
     * that supports no identifiers (POSTBAG_HINT_NEW_ONLY). */
    if ((hints & POSTBAG_HINT_ANSWERED) == 0 ||
        (hints & POSTBAG_HINT_NEW_ONLY) != 0)
        return ORIGIN_UNSURE;
    r->omits_ids |= !has_id && !r->was_marked;
    if (r->omits_ids)
        return has_id ? ORIGIN_NEW : ORIGIN_REPLAY;
    /* If the broker marks its replayed values with our Subscription Identifier
     * (was_marked), an unmarked message is normally new.  But EMQX leaves some
     * replayed values unmarked.
     *
     * That matters after an outage, during which the other broker may have got a
     * newer value.  If we took a replayed value for new, we would forward it and
     * overwrite the newer value.  So in the first replay after a reconnect to an
     * existing session, an unmarked message counts as ORIGIN_UNSURE. */
    int follows_outage = r->is_first && r->has_session;
    return r->was_marked && !follows_outage ? ORIGIN_NEW : ORIGIN_UNSURE;
}

static enum origin classify(struct replay *r, const struct postbag_frame *f,
    unsigned hints, unsigned filters, int is_open)
{
    int is_old = (hints & POSTBAG_HINT_OLD_ID) != 0;
    int is_marked = (hints & POSTBAG_HINT_REPLAY) != 0;
    int has_id = (hints & POSTBAG_HINT_HAS_ID) != 0;
    /* We count the retained messages on each topic, for is_surplus below.  Only a
     * possible answer to the latest SUBSCRIBE is counted.  So the message must
     * belong to the current subscription, must not be a redelivery, and must have
     * come after the SUBACK. */
    int is_counted = !is_old && !f->dup && (hints & POSTBAG_HINT_ANSWERED) != 0;

    if (!f->retain || f->payload_len == 0)
        return ORIGIN_NEW;
    uint32_t *slot = is_open || r->is_complete
                         ? list_topic(r, hash_text(HASH_START, f->topic))
                         : NULL;
    unsigned earlier = slot != NULL ? *slot & COUNT_MASK : 0;
    if (slot != NULL && is_counted && earlier < COUNT_MAX)
        ++*slot;

    /* A replay has at most one message per topic and matching filter.  For example,
     * if two filters match this topic, its third retained message is surplus: it
     * cannot belong to the replay. */
    int is_surplus = is_counted && earlier != RULED_OUT && earlier >= filters;
    if (!is_marked && (is_surplus || (earlier == RULED_OUT && has_id)))
        return ORIGIN_NEW;
    r->was_marked |= is_marked;
    /* This message is marked as replayed, although the topic's replayed values have
     * all arrived already (is_surplus).  The mark may be wrong, because the
     * transport subscribes twice.  The first SUBSCRIBE sets the Subscription
     * Identifier that serves as the mark, and the second replaces it.  A new
     * message that is published between the two therefore gets the mark too. */
    if (has_id && is_surplus)
        return ORIGIN_UNSURE;
    if (is_marked)
        return is_old || f->dup ? ORIGIN_OLD_REPLAY : ORIGIN_REPLAY;
    return guess_unmarked(r, f, hints, is_open && !is_old);
}

/* A replay counts as over after a silence.  Some messages prolong the replay, by
 * restarting the wait for that silence:
 * - A replayed value does.
 * - A message that was queued in the broker's session does too, because the
 *   replayed values come only after the queued messages.
 * - A new message does not, because steady traffic could then prolong the replay
 *   for ever.
 *
 * Returns a deadline for this kind of message, measured from the SUBSCRIBE.  The
 * message prolongs the replay only if it arrives before the deadline.  A result of
 * 0 means that it never does. */
static int64_t prolongs_us(
    const struct replay *r, unsigned hints, enum origin origin)
{
    int is_backlog = r->is_first && (hints & POSTBAG_HINT_OLD_ID) != 0;

    if (is_backlog || (origin == ORIGIN_REPLAY && r->was_marked))
        return MARKED_MAX_US;
    if (origin == ORIGIN_NEW || (origin == ORIGIN_UNSURE && r->was_marked))
        return 0;
    return UNMARKED_MAX_US;
}

enum origin replay_classify(struct replay *r, const struct postbag_frame *f,
    unsigned hints, unsigned filters, int64_t at_us)
{
    /* is_open is set if the broker may still be sending retained values for our
     * SUBSCRIBE.  We take a period of silence as the sign that it has finished.
     * The period is shorter for a broker that marks those values with our
     * Subscription Identifier.  But we may not know yet whether this broker does,
     * so use the longer period, UNMARKED_QUIET_US. */
    int is_open = at_us - r->round_trip_us - UNMARKED_QUIET_US < r->active_us;

    /* A message may have waited in our queue since before the latest SUBSCRIBE.  It
     * then belongs to the previous subscription. */
    if (at_us < r->asked_us)
        hints |= POSTBAG_HINT_OLD_ID;
    enum origin origin = classify(r, f, hints, filters, is_open);

    r->has_ids |= (hints & POSTBAG_HINT_HAS_ID) != 0;
    if (at_us > r->active_us &&
        at_us - r->asked_us < prolongs_us(r, hints, origin))
        r->active_us = at_us;
    return origin;
}
