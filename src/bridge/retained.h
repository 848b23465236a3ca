/* SPDX-License-Identifier: MIT */
/*
 * The rule for retained values, the same in both directions.  Pure.
 *
 * A new message always crosses.  A replayed value never crosses while one of
 * ours is on its way to replace it.  Otherwise it crosses if it has changed
 * since we last saw it.  If not, it only fills a gap: it crosses if the other
 * broker may lack it, once we have read that broker and found nothing newer.
 *
 * A message that may be either new or replayed counts as new, unless it could
 * then undo a newer value, return one of ours, or overflow the store again.
 */
#ifndef POSTBAG_SRC_BRIDGE_RETAINED_H
#define POSTBAG_SRC_BRIDGE_RETAINED_H

/* Why a broker sent a message; see replay.h. */
enum origin {
    ORIGIN_NEW,
    ORIGIN_UNSURE,
    ORIGIN_REPLAY,
    ORIGIN_OLD_REPLAY /* for an earlier subscription; another follows */
};

/* What the other broker has on that topic. */
enum target {
    TARGET_OPEN,  /* nothing that must stay */
    TARGET_LACKS, /* not in its replay, if it sends one */
    TARGET_SAME,
    TARGET_NEWER,
    TARGET_UNREAD /* not known yet */
};

/* A message, compared with the record of its broker and topic. */
struct retained_facts {
    enum origin origin;
    enum { VALUE_UNKNOWN, VALUE_SAME, VALUE_CHANGED } value;
    int is_redelivered;
    int has_overflowed; /* see replay.h */
    int is_own;         /* it has our envelope or mark */
    int expects_ours;   /* the record is of a value that we sent there */
    int is_awaited;     /* that value had not arrived when we subscribed */
    int is_replaced;    /* that value replaces this message's value */
    int may_be_ours;    /* we may have sent it without an envelope or mark */
    int has_crossed;    /* the recorded value reached its current destination */
    enum target target;
};

enum retained_action {
    RETAINED_SKIP,
    RETAINED_CROSS,
    RETAINED_REPEAT, /* cross without RETAIN, in case a newer value is near */
    RETAINED_RECORD, /* record the value, but do not forward it */
    RETAINED_WAIT,   /* ask for another replay once the target is read */
    RETAINED_RESEND  /* the broker has gone back to an older value of ours */
};

int retained_is_replay(const struct retained_facts *f);
enum retained_action retained_decide(const struct retained_facts *f);

#endif
