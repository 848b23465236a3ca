/* SPDX-License-Identifier: MIT */
/* See strikes.h. */
#include "sender/strikes.h"

#include "base/lesser.h"

enum { PAUSE_AT = 3, FIRST_PAUSE_US = 60 * 1000 * 1000, DOUBLINGS = 8 };

int postbag__strikes_add(
    struct strikes *s, struct strike failure, int64_t now_us)
{
    uint32_t before = s->count;
    int is_new = before == 0 || failure.mark > s->counted;

    if (!is_new && !(failure.is_certain && strikes_allow(s, now_us)))
        return 0;
    s->counted = failure.newest;
    s->count =
        (uint32_t)lesser(greater(before + 1, failure.is_certain ? PAUSE_AT : 0),
            PAUSE_AT + DOUBLINGS);
    if (s->count < PAUSE_AT)
        return 0;
    s->resume_us = now_us + ((int64_t)FIRST_PAUSE_US << (s->count - PAUSE_AT));
    return before < PAUSE_AT;
}
