/* SPDX-License-Identifier: MIT */
/*
 * Decides whether a retained value is forwarded from one broker, the source, to the
 * other, the target.  The rules are the same in both directions.  This module does
 * no I/O.
 *
 * A newly published message is always forwarded.
 *
 * After each SUBSCRIBE, the source also repeats its retained values.  This is
 * called a *replay*.  For each replayed value, the first matching rule applies:
 * - Skip the value if it is about to be overwritten, because we are forwarding a
 *   value on its topic in the opposite direction.
 * - Forward the value if it has changed since we last saw it.
 * - Otherwise forward the value only if the target may lack it.  We first read the
 *   target's values, to be sure that the target has no newer one.
 *
 * A replay for an earlier SUBSCRIBE is skipped if its value is ours, or one that we
 * have replaced.  Another value may be new, if that SUBSCRIBE was interrupted.
 *
 * Sometimes we cannot know whether a message is new or replayed.  We then treat it
 * as new, unless forwarding it could do one of these things:
 * - overwrite a newer value;
 * - send one of our own values back to where it came from;
 * - overflow the outbox or inbox, after the previous replay has already filled it.
 */
#ifndef POSTBAG_SRC_BRIDGE_RETAINED_H
#define POSTBAG_SRC_BRIDGE_RETAINED_H

/* Why a broker sent a message: it was newly published, or it is a replay, which is
 * a retained value that the broker repeats after a SUBSCRIBE. */
enum origin {
    ORIGIN_NEW,
    ORIGIN_UNSURE,
    ORIGIN_REPLAY,
    /* A replay that answers an earlier SUBSCRIBE.  The broker will send the value
     * once more in answer to the current SUBSCRIBE. */
    ORIGIN_OLD_REPLAY
};

/* The target is the broker to which a message would be forwarded.  This enum says
 * what retained value the target already has on the message's topic. */
enum target {
    TARGET_OPEN,  /* the target has no value that must be preserved */
    TARGET_LACKS, /* the target did not replay a value for this topic */
    TARGET_SAME,
    TARGET_NEWER,
    TARGET_UNREAD /* we have not yet read the target's retained values */
};

/* The facts from which retained_decide decides what to do with a message.  Most
 * come from comparing the message with the "recorded value": the retained value
 * that we last recorded for the same broker and topic. */
struct retained_facts {
    enum origin origin;
    enum { VALUE_UNKNOWN, VALUE_SAME, VALUE_CHANGED } value;
    int is_redelivered;
    /* Set if the outbox or inbox became full during this broker's last replay, so
     * that the replay was cut short. */
    int has_overflowed;
    /* Set if the message's envelope or a user property shows that we sent it. */
    int is_own;
    int expects_ours; /* we forwarded the recorded value to this broker */
    /* Set if a value that we forward on this topic was still on its way to this
     * broker when we subscribed. */
    int is_awaited;
    /* Set if this message may carry an outdated value: one that we have replaced at
     * this broker, or are about to replace. */
    int is_replaced;
    /* Set if we may have sent this message ourselves.  We cannot be sure, because
     * no envelope or user property marks our messages to this broker. */
    int may_be_ours;
    /* Set if we have already forwarded the recorded value to the other broker, and
     * the current rules would still forward it to the same place. */
    int has_crossed;
    enum target target;
};

enum retained_action {
    RETAINED_SKIP,
    RETAINED_CROSS,
    /* Forward the message without RETAIN, so that it cannot replace a newer
     * value. */
    RETAINED_REPEAT,
    RETAINED_RECORD, /* record the value, but do not forward it */
    /* Postpone the decision until we have read the target's retained values.  We
     * then ask the source broker to send the value again. */
    RETAINED_WAIT,
    /* The source broker has lost the latest value that we forwarded to it, and has
     * an older one instead.  Forward our values to that broker again. */
    RETAINED_RESEND
};

int retained_is_replay(const struct retained_facts *f);
enum retained_action retained_decide(const struct retained_facts *f);

#endif
