/* SPDX-License-Identifier: MIT */
#include "bridge/replay.h"

#include "base/hash.h"
#include "base/mem.h"

enum {
    COUNT_MASK = 7, /* a count of this value means "ruled out" */
    SLOTS_MAX = 1 << 18,
    MARKED_QUIET_US = 200000,
    UNMARKED_QUIET_US = 2000000,
    MARKED_MAX_US = 900000000,
    UNMARKED_MAX_US = 60000000
};

static uint32_t tag_of(uint64_t topic)
{
    return (uint32_t)(topic ^ topic >> 32) << 3 | 0x80000000u;
}

static uint32_t *slot_of(const struct replay *r, uint32_t tag)
{
    size_t i = (tag >> 3) % r->size;

    while (r->topics[i] != 0 && r->topics[i] >> 3 != tag >> 3)
        i = (i + 1) % r->size;
    return &r->topics[i];
}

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

/* Lists the topic, and returns its count before the addition. */
static unsigned count(struct replay *r, uint64_t topic, unsigned more)
{
    if (2 * r->used >= r->size && !grow(r)) {
        r->is_complete = 0;
        return 0;
    }
    uint32_t *slot = slot_of(r, tag_of(topic));
    unsigned before = *slot & COUNT_MASK;

    r->used += *slot == 0;
    *slot =
        tag_of(topic) |
        (more == COUNT_MASK ? more
                            : before + (before < COUNT_MASK - 1 ? more : 0));
    return before;
}

void replay_rule_out(struct replay *r, uint64_t topic)
{
    if (r->is_complete)
        (void)count(r, topic, COUNT_MASK);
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
    *r = (struct replay){.was_marked = r->was_marked,
        .was_cut = r->asked_us != 0 ? !is_over : r->was_cut,
        .has_overflowed =
            r->asked_us != 0 ? !is_over && is_full : r->has_overflowed,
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

void replay_answered(struct replay *r, int64_t now_us, int has_filters)
{
    r->round_trip_us = now_us - r->asked_us;
    r->active_us = has_filters ? now_us : r->asked_us - UNMARKED_QUIET_US;
}

/* The broker may be waiting for our PUBACKs, hence the round trip. */
int64_t replay_end_us(const struct replay *r)
{
    if (r->active_us == INT64_MAX)
        return INT64_MAX;
    return r->active_us + r->round_trip_us +
           (r->was_marked ? MARKED_QUIET_US : UNMARKED_QUIET_US);
}

/* Guesses the origin of an unmarked retained message from how this broker has
 * behaved so far. */
static enum origin by_habit(struct replay *r, const struct postbag_frame *f,
    unsigned hints, int is_open)
{
    int has_id = (hints & POSTBAG_HINT_HAS_ID) != 0;

    if (r->omits_ids && r->has_ids && !has_id)
        return ORIGIN_REPLAY;
    if (f->dup && r->was_cut && !r->was_marked)
        return ORIGIN_UNSURE;
    if (!is_open || !r->is_expected)
        return ORIGIN_NEW;
    if ((hints & (POSTBAG_HINT_ANSWERED | POSTBAG_HINT_NEW_ONLY)) !=
        POSTBAG_HINT_ANSWERED)
        return ORIGIN_UNSURE;
    r->omits_ids |= !has_id && !r->was_marked;
    if (r->omits_ids)
        return has_id ? ORIGIN_NEW : ORIGIN_REPLAY;
    /* EMQX marks only some replayed messages, which matters after an outage. */
    return r->was_marked && !(r->is_first && r->has_session) ? ORIGIN_NEW
                                                             : ORIGIN_UNSURE;
}

/* Was it first sent after the SUBACK, for the current subscription? */
static unsigned follows_request(const struct postbag_frame *f, unsigned hints)
{
    return (hints & POSTBAG_HINT_OLD_ID) == 0 && !f->dup &&
           (hints & POSTBAG_HINT_ANSWERED) != 0;
}

static enum origin classify(struct replay *r, const struct postbag_frame *f,
    unsigned hints, unsigned filters, int is_open)
{
    int is_old = (hints & POSTBAG_HINT_OLD_ID) != 0;
    int is_marked = (hints & POSTBAG_HINT_REPLAY) != 0;
    int has_id = (hints & POSTBAG_HINT_HAS_ID) != 0;
    unsigned counts = follows_request(f, hints);

    if (!f->retain || f->payload_len == 0)
        return ORIGIN_NEW;
    unsigned before = is_open || r->is_complete
                          ? count(r, hash_text(HASH_START, f->topic), counts)
                          : 0;
    if (!is_marked &&
        (before == COUNT_MASK ? has_id : counts && before >= filters))
        return ORIGIN_NEW;
    r->was_marked |= is_marked;
    /* A new message has the mark too, between the two SUBSCRIBE packets. */
    if (has_id && counts && before != COUNT_MASK && before >= filters)
        return ORIGIN_UNSURE;
    if (is_marked)
        return is_old || f->dup ? ORIGIN_OLD_REPLAY : ORIGIN_REPLAY;
    return by_habit(r, f, hints, is_open && !is_old);
}

/* Returns how long after the SUBSCRIBE such a message still prolongs the
 * replay.  A connection's first replay follows the session's backlog, so the
 * backlog counts too.  Ordinary traffic must not prolong a replay forever. */
static int64_t prolongs_us(
    const struct replay *r, unsigned hints, enum origin origin)
{
    if ((r->is_first && (hints & POSTBAG_HINT_OLD_ID) != 0) ||
        (origin == ORIGIN_REPLAY && r->was_marked))
        return MARKED_MAX_US;
    return origin >= (r->was_marked ? ORIGIN_REPLAY : ORIGIN_UNSURE)
               ? UNMARKED_MAX_US
               : 0;
}

enum origin replay_classify(struct replay *r, const struct postbag_frame *f,
    unsigned hints, unsigned filters, int64_t at_us)
{
    int is_open = at_us - r->round_trip_us - UNMARKED_QUIET_US < r->active_us;
    /* It waited in our queue, so its hints are about the previous request. */
    if (at_us < r->asked_us)
        hints |= POSTBAG_HINT_OLD_ID;
    enum origin origin = classify(r, f, hints, filters, is_open);

    r->has_ids |= (hints & POSTBAG_HINT_HAS_ID) != 0;
    if (at_us > r->active_us &&
        at_us - r->asked_us < prolongs_us(r, hints, origin))
        r->active_us = at_us;
    return origin;
}
