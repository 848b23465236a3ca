/* SPDX-License-Identifier: MIT */
/* Tracks the topics that a local broker refuses, and decides when to probe them. */
#include "bridge/blocked.h"

#include <string.h>

#include "base/lesser.h"
#include "base/mem.h"
#include "postbag/postbag.h"

/* After the broker has refused a probe, a later row of the same topic is sent as a
 * second probe.  It must be sent within SECOND_PROBE_MS.
 *
 * If the broker's ACL is corrected between the two probes, the second probe is
 * delivered ahead of older rows.  A short limit makes that unlikely.  But the limit
 * must leave time for a reconnect. */
enum { SECOND_PROBE_MS = 5000 };

/* Returns the topic's index in the sorted list, or the index at which to insert
 * it. */
static size_t position(const struct blocked *b, uint64_t topic)
{
    size_t low = 0;

    for (size_t high = b->count; low < high;) {
        size_t middle = low + (high - low) / 2;

        if (b->topics[middle].hash < topic)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct blocked_topic *find(const struct blocked *b, uint64_t topic)
{
    size_t i = position(b, topic);

    return i < b->count && b->topics[i].hash == topic ? &b->topics[i] : NULL;
}

static struct blocked_topic *add(
    struct blocked *b, uint64_t topic, int64_t arrival)
{
    size_t i = position(b, topic);
    struct blocked_topic *list =
        postbag__resize(b->topics, (b->count + 1) * sizeof(*list));

    if (list == NULL)
        return NULL;
    memmove(list + i + 1, list + i, (b->count++ - i) * sizeof(*list));
    list[i] = (struct blocked_topic){.hash = topic, .oldest = arrival};
    b->topics = list;
    return &list[i];
}

enum blocked_action blocked_action(const struct blocked *b, uint64_t topic,
    int64_t arrival, int64_t now_ms, int is_inbox_full)
{
    const struct blocked_topic *t = find(b, topic);

    if (t == NULL)
        return BLOCKED_SEND;
    if (!t->is_blocked)
        return arrival < t->accepted ? BLOCKED_SEND_ALONE : BLOCKED_SEND;
    if ((t->needs_probe && b->is_probing) ||
        (now_ms < t->second_until_ms && arrival > t->tried))
        return BLOCKED_SEND_ALONE;
    return is_inbox_full && b->accepts > t->accepts && !t->may_be_outage
               ? BLOCKED_DISPLACE
               : BLOCKED_WAIT;
}

int blocked_has(const struct blocked *b, uint64_t topic)
{
    const struct blocked_topic *t = find(b, topic);

    return t != NULL && t->is_blocked;
}

int blocked_is_overtaken(
    const struct blocked *b, uint64_t topic, int64_t arrival)
{
    const struct blocked_topic *t = find(b, topic);

    return t != NULL && arrival < t->accepted;
}

int blocked_is_oldest(const struct blocked *b, uint64_t topic, int64_t arrival)
{
    const struct blocked_topic *t = find(b, topic);

    return t != NULL && arrival == t->oldest;
}

int blocked_note_refused(struct blocked *b, uint64_t topic, int64_t arrival,
    int64_t now_ms, int is_silent)
{
    struct blocked_topic *t = find(b, topic);

    if (t == NULL && (t = add(b, topic, arrival)) == NULL)
        return POSTBAG_ENOMEM;
    if (!t->is_blocked)
        t->accepts = b->accepts;
    t->is_blocked = 1;
    t->may_be_outage = is_silent && t->accepts == b->accepts;
    t->oldest = lesser(t->oldest, arrival);
    t->tried = greater(t->tried, arrival);
    t->second_until_ms = t->needs_probe ? now_ms + SECOND_PROBE_MS : 0;
    t->needs_probe = 0;
    return POSTBAG_OK;
}

int64_t blocked_note_accepted(
    struct blocked *b, uint64_t topic, int64_t arrival)
{
    struct blocked_topic *t = find(b, topic);

    b->accepts++;
    if (t == NULL || !t->is_blocked)
        return 0;
    *t = (struct blocked_topic){.hash = topic,
        .oldest = lesser(t->oldest, arrival),
        .accepted = greater(t->accepted, arrival)};
    return t->oldest;
}

void blocked_begin_probes(struct blocked *b)
{
    int is_interrupted = 0;

    for (size_t i = 0; i < b->count; i++)
        is_interrupted |= b->topics[i].needs_probe;
    for (size_t i = 0; i < b->count && !is_interrupted; i++)
        b->topics[i].needs_probe = b->topics[i].is_blocked;
    b->is_probing = 1;
    b->rounds++;
}

void blocked_cancel_probes(struct blocked *b)
{
    for (size_t i = 0; i < b->count; i++)
        b->topics[i].needs_probe = 0;
    b->is_probing = 0;
}

void blocked_end_scan(struct blocked *b)
{
    size_t count = 0;

    for (size_t i = 0; i < b->count; i++) {
        struct blocked_topic *t = &b->topics[i];

        /* The scan has ended, so no row is left for a planned second probe.  Cancel
         * that probe.
         *
         * A second probe must be a row newer than `tried`, and this scan has run
         * out of such rows.  Reset `tried`, so that later rounds can use the older
         * rows as second probes again. */
        if (t->second_until_ms != 0)
            t->second_until_ms = t->tried = 0;
        if (t->is_blocked && !(t->needs_probe && b->is_probing))
            b->topics[count++] = *t;
    }
    b->count = count;
    b->is_probing = 0;
    if (count == 0)
        blocked_free(b);
}

void blocked_free(struct blocked *b)
{
    postbag__free(b->topics);
    *b = (struct blocked){0};
}
