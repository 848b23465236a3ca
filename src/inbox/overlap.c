/* SPDX-License-Identifier: MIT */
/* See overlap.h. */
#include "inbox/overlap.h"

#include <string.h>

#include "base/hash.h"
#include "base/topicfilter.h"

/* An identifier is plan * PLACES + the filter's place, and takes three bytes.  The plan
 * is a hash of the subscribed filters.  So a command that came for a former filter is
 * never taken for the original of an equal one that comes for a new filter. */
enum { PLACES = 64, PLANS = (1 << 15) - 1 };

/* ---- choosing the subscriptions ---- */

static int is_shared(const struct session_filter *f)
{
    return postbag__filter_topics(f->text) != f->text;
}

/* Whether a subscription to `f` would add nothing to `wide`.  A shared subscription gets
 * only some messages, and leaving its group would burden the other members. */
static int covers(
    const struct session_filter *wide, const struct session_filter *f)
{
    return !wide->is_stale && !is_shared(wide) && !is_shared(f) &&
           wide->reason < FILTER_FIRST_ERROR &&
           wide->strikes < FILTER_STRIKES &&
           (wide->reason >= FILTER_GRANTED || f->reason == 0) &&
           postbag__filter_is_narrower(f->text, wide->text);
}

static void update_cover(
    const struct session_filters *s, struct session_filter *f)
{
    int is_covered = 0;

    f->is_stuck |= f->is_covered && f->strikes >= FILTER_STRIKES;
    for (size_t i = 0; i < s->count && !f->is_stuck; i++)
        is_covered |= covers(&s->list[i], f);
    if (is_covered != f->is_covered) {
        f->strikes = 0;
        f->is_requested = 0;
    }
    f->is_covered = is_covered;
    f->is_held |= !is_covered;
}

static int overlaps_another(
    const struct session_filters *s, const struct session_filter *f)
{
    for (const struct session_filter *g = s->list; g < s->list + s->count; g++)
        if (g != f && filter_is_needed(g) &&
            postbag__filters_overlap(postbag__filter_topics(f->text),
                postbag__filter_topics(g->text)))
            return 1;
    return 0;
}

static uint32_t plan_of(const struct session_filters *s)
{
    uint64_t hash = HASH_START;

    for (size_t i = 0; i < s->count; i++)
        if (filter_is_needed(&s->list[i]))
            hash = hash_text(hash, s->list[i].text);
    return (uint32_t)(hash % PLANS) + 1;
}

/* Messages for filters with the same place never count as copies of each other.  Shared
 * subscriptions need that, since each of two commands may reach us through only one. */
static void assign_ids(struct session_filters *s)
{
    uint32_t plan = plan_of(s);
    uint32_t place = 0;

    for (struct session_filter *f = s->list; f < s->list + s->count; f++) {
        uint32_t id = 0;

        if (filter_is_needed(f) && overlaps_another(s, f)) {
            place += place < PLACES - 1;
            id = plan * PLACES + (is_shared(f) ? 0 : place);
        }
        if (id != f->id)
            f->is_requested = 0;
        f->id = id;
    }
}

void postbag__overlap_plan(struct session_filters *s, int has_ids)
{
    for (size_t i = 0; i < s->count; i++)
        if (!s->list[i].is_stale)
            update_cover(s, &s->list[i]);
    if (has_ids)
        assign_ids(s);
}

/* ---- recognizing copies ---- */

static void hash_message(
    const struct postbag_frame *f, uint32_t id, uint8_t out[SHA256_BYTES])
{
    const uint32_t numbers[] = {id / PLACES, f->retain};
    struct sha256 h;

    postbag__sha256_begin(&h);
    postbag__sha256_add(&h, numbers, sizeof(numbers));
    postbag__sha256_text(&h, f->topic);
    postbag__sha256_field(&h, f->payload, f->payload_len);
    postbag__sha256_text(&h, f->response_topic);
    postbag__sha256_field(&h, f->correlation, f->correlation_len);
    for (size_t i = 0; i < f->property_count; i++) {
        postbag__sha256_text(&h, f->properties[i].name);
        postbag__sha256_text(&h, f->properties[i].value);
    }
    postbag__sha256_end(&h, out);
}

static uint64_t bit_of(uint32_t id)
{
    return UINT64_C(1) << id % PLACES;
}

int postbag__overlap_take_copy(
    struct overlap_copies *c, const struct postbag_frame *f, uint32_t id)
{
    uint8_t hash[SHA256_BYTES];

    if (id == 0 || (c->filters & bit_of(id)) != 0)
        return 0;
    hash_message(f, id, hash);
    if (memcmp(hash, c->hash, sizeof(hash)) != 0)
        return 0;
    c->filters |= bit_of(id);
    return 1;
}

void postbag__overlap_note_stored(
    struct overlap_copies *c, const struct postbag_frame *f, uint32_t id)
{
    if (id == 0)
        return;
    hash_message(f, id, c->hash);
    c->filters = bit_of(id);
}
