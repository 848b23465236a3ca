/* SPDX-License-Identifier: MIT */
/*
 * Decides whether a retained value is forwarded to the other broker.  The rule
 * is the same in both directions, and needs no I/O.
 *
 * A newly published message is always forwarded.
 *
 * After each SUBSCRIBE, a broker also repeats its retained values.  For such a
 * *replay*, the first matching rule applies:
 * - If a value of ours is on its way to replace it, it is not forwarded.
 * - If it has changed since we last saw it, it is forwarded.
 * - Otherwise it is forwarded only if the other broker may lack it.  We first
 *   read that broker's values, to be sure that it has no newer one.
 *
 * Sometimes we cannot tell whether a message is new or a replay.  It then
 * normally counts as new.  It counts as a replay if forwarding it could undo a
 * newer value, send one of our own values back, or overflow the outbox or inbox
 * a second time.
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
    /* Set if the outbox or inbox became full during this broker's last replay, so
     * that the replay was cut short. */
    int has_overflowed;
    int is_own;       /* the message has our envelope or user property */
    int expects_ours; /* we forwarded the recorded value to this broker */
    /* Set if a value that we forward to this broker was still on its way there
     * when we subscribed. */
    int is_awaited;
    /* Set if this message may be the broker's old value, which a value that we
     * forward is about to replace. */
    int is_replaced;
    /* Set if this message may be one that we sent without our envelope or user
     * property. */
    int may_be_ours;
    /* Set if we have already forwarded the recorded value, and the current rules
     * still map it to the same place. */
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
    /* The broker has lost our latest value and has an older one of ours.  Forward
     * our values to it again. */
    RETAINED_RESEND
};

int retained_is_replay(const struct retained_facts *f);
enum retained_action retained_decide(const struct retained_facts *f);

#endif
