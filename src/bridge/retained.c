/* SPDX-License-Identifier: MIT */
#include "bridge/retained.h"

int retained_is_replay(const struct retained_facts *f)
{
    if (f->origin == ORIGIN_NEW || f->origin >= ORIGIN_REPLAY)
        return f->origin != ORIGIN_NEW;
    if (f->is_own || (f->is_awaited && f->is_replaced))
        return 1;
    if (f->is_awaited && f->may_be_ours && f->origin == ORIGIN_LIKELY)
        return 1;
    if (f->value != VALUE_SAME || f->origin == ORIGIN_UNSURE)
        return 0;
    return f->origin == ORIGIN_LIKELY ||
           (!f->is_awaited && (f->expects_ours || f->target == TARGET_UNREAD));
}

enum retained_action retained_decide(const struct retained_facts *f)
{
    if (!retained_is_replay(f))
        return RETAINED_CROSS;
    if (f->is_awaited)
        return RETAINED_SKIP;
    if (f->origin == ORIGIN_OLD_REPLAY && (f->expects_ours || f->is_own))
        return RETAINED_SKIP;
    if (f->value == VALUE_CHANGED && !f->is_own)
        return RETAINED_CROSS;
    if (f->value == VALUE_CHANGED && f->expects_ours && f->has_crossed)
        return RETAINED_RESEND;
    if (f->value == VALUE_UNKNOWN ? f->is_own
                                  : f->value == VALUE_SAME && f->has_crossed)
        return RETAINED_SKIP;
    if (f->target == TARGET_UNREAD)
        return RETAINED_WAIT;
    return f->target == TARGET_KEEPS ? RETAINED_RECORD : RETAINED_CROSS;
}

int retained_is_guess(const struct retained_facts *f)
{
    return f->origin < ORIGIN_REPLAY && !f->is_own &&
           retained_decide(f) != RETAINED_CROSS;
}
