/* SPDX-License-Identifier: MIT */
#include "bridge/retained.h"

int retained_is_replay(const struct retained_facts *f)
{
    if (f->origin != ORIGIN_UNSURE)
        return f->origin != ORIGIN_NEW;
    if (f->is_own || f->may_be_ours)
        return 1;
    return f->is_awaited ? f->is_replaced
                         : f->value == VALUE_SAME && !f->is_redelivered &&
                               (f->target >= TARGET_NEWER || f->has_overflowed);
}

/* Returns 1 if the message is left over from an earlier SUBSCRIBE or connection, and
 * has one of our own values, or a value that we have replaced. */
static int is_outdated_copy(const struct retained_facts *f)
{
    return (f->origin == ORIGIN_OLD_REPLAY || f->is_redelivered) &&
           (f->is_replaced || f->is_own);
}

enum retained_action retained_decide(const struct retained_facts *f)
{
    if (!retained_is_replay(f))
        return f->value == VALUE_SAME &&
                       (f->target == TARGET_SAME ||
                           (f->target == TARGET_LACKS && f->has_crossed))
                   ? RETAINED_REPEAT
                   : RETAINED_CROSS;
    if (is_outdated_copy(f))
        return RETAINED_SKIP;
    /* A new message can have the mark of an old replay (replay.h). */
    if (f->origin == ORIGIN_OLD_REPLAY && f->value == VALUE_CHANGED &&
        !f->is_redelivered)
        return RETAINED_CROSS;
    if (f->is_awaited)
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
    return f->target < TARGET_SAME ? RETAINED_CROSS : RETAINED_RECORD;
}
