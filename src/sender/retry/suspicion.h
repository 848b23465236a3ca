/* SPDX-License-Identifier: MIT */
/*
 * Distinguishes a message that ends connections from a bad link.  Pure.
 *
 * The rule: an outage never kills a message.
 *
 * 1. Isolate.  After repeated disconnects, send one message at a time.
 * 2. Set aside.  A message that fails alone three times becomes a suspect, so
 *    that others can pass.  Outages count here, because nothing is lost.
 * 3. Dead-letter.  A suspect's failure counts only if the broker has accepted
 *    another message on that connection, and no outage can explain it.  If the
 *    suspect may ever have met an outage, it must fail that way several times
 *    in a row.
 *
 * With the default options, a message that is never acknowledged delays the
 * others by 3 to 7 times ack_timeout_ms.
 */
#ifndef POSTBAG_SRC_SENDER_RETRY_SUSPICION_H
#define POSTBAG_SRC_SENDER_RETRY_SUSPICION_H

#include "sender/status.h"
#include "sender/transfer.h"

enum {
    SUSPICION_DISCONNECTS = 2, /* in a row, before isolating */
    SUSPICION_FAILURES = 3,    /* of one message, before it is set aside */
    /* The number of records.  The lanes and their held rows may fail in turn. */
    SUSPICION_ROWS = 32
};

/* What to do with the message `oldest`. */
enum suspicion_verdict {
    SUSPICION_NONE,
    SUSPICION_SET_ASIDE,
    SUSPICION_RETRY,  /* retry later, without counting an attempt */
    SUSPICION_OUTAGE, /* likewise, and its attempts start again at zero */
    SUSPICION_COUNT,  /* count an attempt; it is dead after a few */
    SUSPICION_DEAD
};

/* What else is known about a disconnect, and the oldest message in flight. */
struct disconnect {
    int64_t now_us;
    int is_outage; /* according to the transport */
    enum transfer_state transfer;
    int is_suspect;
    int has_met_outage; /* it met an outage while it was a suspect */
    int is_slow;        /* the link needs several round trips for it */
    int blocks_others;  /* others waited for its room or its key */
};

struct suspicion_record {
    int64_t seq;              /* 0: unused */
    uint32_t failures;        /* while alone in flight, or when skipped */
    uint32_t shared_failures; /* as the oldest of several */
    int was_skipped;          /* the broker has answered a later message */
};

struct suspicion {
    uint32_t disconnects; /* in a row, with messages in flight and no success */
    uint32_t to_isolate;  /* messages still to be sent one at a time */
    uint32_t set_aside;   /* suspects set aside since the last success */
    int64_t unreliable_until_us; /* an outage is recent until then */
    int is_provisional; /* the last COUNT is void if the reconnect fails */
    struct suspicion_record records[SUSPICION_ROWS];
    uint32_t recorded; /* records created since the start */

    /* This connection.  Its sends are numbered from 1. */
    int is_up;
    uint64_t answered; /* the highest answered send; 0: none */
    int was_acked;     /* an answer was a success */
    uint32_t lost;     /* messages in flight at its end */
    int64_t oldest;    /* seq of the first of them */
    uint64_t nth;      /* and the number of its send */
};

void postbag__suspicion_link_up(struct suspicion *s);
/* Records an answer.  A refusal does not prove that the connection works, since
 * some brokers hang up after one. */
void postbag__suspicion_answered(
    struct suspicion *s, uint64_t nth, int is_success);
/* The broker has answered this message, so it is not the cause of disconnects. */
void postbag__suspicion_forget(struct suspicion *s, int64_t seq);
/* For each message in flight at a disconnect. */
void postbag__suspicion_lost(struct suspicion *s, int64_t seq, uint64_t nth);
/* Then once for the disconnect.  Also after a failed attempt to connect. */
enum suspicion_verdict postbag__suspicion_disconnect(
    struct suspicion *s, enum suspicion_end end, const struct disconnect *d);

static inline int suspicion_isolates(const struct suspicion *s)
{
    return s->to_isolate > 0;
}

#endif
