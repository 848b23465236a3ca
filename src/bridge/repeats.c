/* SPDX-License-Identifier: MIT */
/* See repeats.h. */
#include "bridge/repeats.h"

enum { SECOND_MS = 1000, FORGET_MS = 2000 };

int loop_watch_note(struct loop_watch *w, uint64_t hash, int64_t now_ms)
{
    struct loop_slot *s = &w->slots[(hash ^ hash >> 32) % LOOP_SLOTS];
    int64_t age_ms = now_ms - s->since_ms;

    /* Other traffic does not displace a message that repeats. */
    if (s->hash != hash && (s->count > 1 || s->seconds > 0) &&
        age_ms < FORGET_MS)
        return 0;
    if (s->hash != hash || age_ms >= FORGET_MS) {
        *s = (struct loop_slot){.hash = hash, .since_ms = now_ms, .count = 1};
        return 0;
    }
    s->count++;
    if (age_ms < SECOND_MS)
        return 0;
    s->seconds = s->count >= LOOP_RATE ? s->seconds + 1 : 0;
    s->since_ms = now_ms;
    s->count = 0;
    return s->seconds >= LOOP_SECONDS;
}

int copy_watch_note(struct copy_watch *w, uint64_t hash, unsigned filter)
{
    int is_copy =
        filter != 0 && w->hash == hash && w->count > 0 && w->count < COPIES_MAX;

    for (unsigned i = 0; i < w->count; i++)
        is_copy &= w->filters[i] != filter;
    if (!is_copy)
        *w = (struct copy_watch){.hash = hash};
    if (filter != 0)
        w->filters[w->count++] = filter;
    return is_copy;
}
