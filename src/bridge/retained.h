/* SPDX-License-Identifier: MIT */
/*
 * Decides whether a retained value is forwarded to the other broker.  The rule is
 * the same in both directions, and needs no I/O.
 *
 * A newly published message is always forwarded.  A broker also replays, or
 * repeats, its retained values after each SUBSCRIBE.  A replayed value is never
 * forwarded while a value of ours is on its way to replace it.  Otherwise it is
 * forwarded if it has changed since we last saw it.  An unchanged value is
 * forwarded only if the other broker may lack it, and only after we have read that
 * broker's values and found nothing newer.
 *
 * A message that may be either new or replayed counts as new.  But it counts as
 * replayed if forwarding it could undo a newer value, send one of our values back,
 * or fill the outbox or inbox again.
 */
#ifndef POSTBAG_SRC_BRIDGE_RETAINED_H
#define POSTBAG_SRC_BRIDGE_RETAINED_H

/* Why a broker sent a message: it was newly published, or it is a replay, which is
 * a retained value that the broker repeats after a SUBSCRIBE. */
enum origin {
    ORIGIN_NEW,
    ORIGIN_UNSURE,
    ORIGIN_REPLAY,
    /* Repeated for an earlier SUBSCRIBE.  The broker will repeat it again for the
     * current one. */
    ORIGIN_OLD_REPLAY
};

/* Which retained value the target has on a message's topic.  The target is the
 * broker that the message would be forwarded to. */
enum target {
    TARGET_OPEN,  /* no value that must be preserved */
    TARGET_LACKS, /* it sent no value for the topic after our SUBSCRIBE */
    TARGET_SAME,
    TARGET_NEWER,
    TARGET_UNREAD /* we have not yet read the target's retained values */
};

/* The result of comparing a message with the retained value that we last recorded
 * for its broker and topic. */
struct retained_facts {
    enum origin origin;
    enum { VALUE_UNKNOWN, VALUE_SAME, VALUE_CHANGED } value;
    int is_redelivered;
    /* Set if a full outbox or inbox cut off the retained values that the broker
     * sent last time. */
    int has_overflowed;
    int is_own;       /* the message has our envelope or user property */
    int expects_ours; /* we forwarded the recorded value to this broker */
    /* The value that we forward to this broker had not arrived when we
     * subscribed. */
    int is_awaited;
    /* Set if this message may be the old value that our forwarded value
     * replaces. */
    int is_replaced;
    /* Set if we may have sent this message ourselves, with nothing that identifies
     * it as ours. */
    int may_be_ours;
    /* Set if the recorded value was forwarded to where the current rules send
     * it. */
    int has_crossed;
    enum target target;
};

enum retained_action {
    RETAINED_SKIP,
    RETAINED_CROSS,
    /* Forward it without RETAIN, so that it cannot replace a newer value. */
    RETAINED_REPEAT,
    RETAINED_RECORD, /* record the value, but do not forward it */
    /* Fetch the value again once the other broker's retained values are known. */
    RETAINED_WAIT,
    /* The broker has gone back to an older value from us, so forward our values
     * again. */
    RETAINED_RESEND
};

int retained_is_replay(const struct retained_facts *f);
enum retained_action retained_decide(const struct retained_facts *f);

#endif
