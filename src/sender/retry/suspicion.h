/* SPDX-License-Identifier: MIT */
/*
 * Decides whether disconnects are caused by one bad message or by a bad link.  A
 * bad message should become dead, but an outage must never make a message dead.
 * This module does no I/O.
 *
 * A bad message is found in three stages:
 *
 * 1. Isolate.  After repeated disconnects, messages are sent one at a time.
 * 2. Set aside.  A message that fails three times while it is alone in flight
 *    becomes a suspect.  It is held, so that other messages can pass.  At this
 *    stage even a failure during an outage counts, because holding loses nothing.
 * 3. Dead-letter.  A suspect becomes dead if it fails on a link that works.  The
 *    link works if the broker has accepted another message on the same connection,
 *    and nothing points to an outage.  If an outage may have interrupted the
 *    suspect earlier, the suspect must fail in this way several times in a row.
 *
 * With the default options, a message that is never acknowledged delays the others
 * by 3 to 7 times ack_timeout_ms.
 */
#ifndef POSTBAG_SRC_SENDER_RETRY_SUSPICION_H
#define POSTBAG_SRC_SENDER_RETRY_SUSPICION_H

#include "sender/status.h"
#include "sender/transfer.h"

enum {
    /* After this many disconnects in a row, messages are sent one at a time. */
    SUSPICION_DISCONNECTS = 2,
    /* After this many failures, a message becomes a suspect. */
    SUSPICION_FAILURES = 3,
    /* The number of messages whose failures are remembered.  Several messages may
     * fail in turn, because each lane and the held queue may have a bad one. */
    SUSPICION_ROWS = 32
};

/* What to do with the oldest message that was in flight at a disconnect. */
enum suspicion_verdict {
    SUSPICION_NONE,
    SUSPICION_SET_ASIDE,
    SUSPICION_RETRY,  /* retry later, without counting an attempt */
    SUSPICION_OUTAGE, /* retry later, and reset the attempts to zero */
    /* Retry later, and count an attempt.  After a few, the message is dead. */
    SUSPICION_COUNT,
    SUSPICION_DEAD
};

/* Facts about a disconnect, and about the oldest message that was in flight. */
struct disconnect {
    int64_t now_us;
    int is_outage; /* the transport reports that the network failed */
    enum transfer_state transfer;
    int is_suspect;
    /* An outage has interrupted the message while it was a suspect. */
    int has_met_outage;
    int is_slow; /* the message is so large that it takes several round trips */
    /* Other messages waited for this one, because the send window was full or
     * because they have the same key. */
    int blocks_others;
};

struct suspicion_record {
    int64_t seq; /* 0 if this record is unused */
    /* Failures while this message was the only one in flight, or after the broker
     * had answered a later message but not this one. */
    uint32_t failures;
    /* Failures while it was the oldest of several messages in flight. */
    uint32_t shared_failures;
    /* Set if this message timed out although the broker had answered a later
     * one. */
    int was_skipped;
};

struct suspicion {
    /* The number of disconnects in a row at which messages were in flight.  An
     * accepted message resets it. */
    uint32_t disconnects;
    /* How many more messages must be sent one at a time. */
    uint32_t to_isolate;
    uint32_t set_aside; /* suspects set aside since the last success */
    /* Until this time, the link counts as unreliable because of a recent outage. */
    int64_t unreliable_until_us;
    /* Set if the last verdict was SUSPICION_COUNT and may still be withdrawn.  If
     * the reconnect fails, the disconnect is taken to be an outage, and the verdict
     * is withdrawn. */
    int is_provisional;
    struct suspicion_record records[SUSPICION_ROWS];
    /* The number of records created so far.  It selects the entry of `records` to
     * overwrite next. */
    uint32_t recorded;

    /* The remaining fields describe the current connection.  Its sends are
     * numbered from 1. */
    int is_up;
    uint64_t answered; /* the highest send number that was answered, or 0 */
    int was_acked;     /* the broker has accepted a message */
    uint32_t lost;     /* number of messages in flight at the disconnect */
    int64_t oldest;    /* seq of the oldest of those messages */
    uint64_t nth;      /* send number of that oldest message */
};

void postbag__suspicion_link_up(struct suspicion *s);
/* Records the broker's answer to send number `nth`.  Only a success proves that
 * the connection works, since some brokers hang up after a refusal. */
void postbag__suspicion_answered(
    struct suspicion *s, uint64_t nth, int is_success);
/* Forgets the failures of message `seq`.  Call it when the broker answers the
 * message, which shows that the message does not cause disconnects. */
void postbag__suspicion_forget(struct suspicion *s, int64_t seq);
/* Call for each message that was in flight at a disconnect. */
void postbag__suspicion_lost(struct suspicion *s, int64_t seq, uint64_t nth);
/* Returns what to do with the oldest message in flight.  Call it once per
 * disconnect, after the calls of postbag__suspicion_lost.  Also call it after a
 * failed connect. */
enum suspicion_verdict postbag__suspicion_disconnect(
    struct suspicion *s, enum suspicion_end end, const struct disconnect *d);

static inline int suspicion_isolates(const struct suspicion *s)
{
    return s->to_isolate > 0;
}

#endif
