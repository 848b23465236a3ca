/* SPDX-License-Identifier: MIT */
/*
 * The messages that the broker has accepted and the consumer has not confirmed,
 * in the order of seq.  Pure.
 *
 *     PUBACK --> SENT --> MISSING --> LOST --> RESENDING --> SENT
 *                  |         |         |
 *                  +---------+---------+--> DONE
 *                                      +--> EXPIRED, REPLACED, DAMAGED
 */
#ifndef POSTBAG_SRC_SENDER_UNCONFIRMED_H
#define POSTBAG_SRC_SENDER_UNCONFIRMED_H

#include <stddef.h>

#include "outbox/lane.h"

/* A question can overtake a message that another worker of the consumer has
 * queued, so a missing row is asked about again after at least this time. */
enum { RECEIPT_GRACE_US = 1000 * 1000 };

enum receipt_state {
    RECEIPT_SENT,
    RECEIPT_MISSING, /* one answer did not confirm it */
    RECEIPT_LOST,    /* missing again: send it again */
    RECEIPT_RESENDING,
    RECEIPT_DONE, /* stays in the list only while it is owed */
    /* Lapsed: these stay until they are recorded in outbox_lost. */
    RECEIPT_EXPIRED,
    RECEIPT_REPLACED,
    RECEIPT_DAMAGED
};

struct receipt {
    int64_t seq;
    int64_t due_us;   /* SENT, MISSING: ask by then */
    int64_t asked_us; /* the first question about it; 0: none yet */
    uint32_t weight;  /* its share of the window */
    uint16_t resends;
    uint8_t lane;
    unsigned state : 3;
    unsigned is_asked : 1;     /* by the open question */
    unsigned is_confirmed : 1; /* by the answer that is being applied */
    unsigned is_owed : 1;      /* it has a copy in outbox_owed */
};

struct lane_receipts {
    /* Sums of weights: */
    uint32_t all;
    uint32_t lost;
    uint32_t resting; /* MISSING after a resend: they wait for longer */
    uint32_t unasked; /* SENT only */
    /* The rows that are not owed, and so keep the log from being purged: */
    uint32_t in_log;
    int64_t oldest; /* INT64_MAX: none */
};

struct unconfirmed_list {
    struct receipt *rows;
    size_t count, size;
    /* Summaries; call _update after changing a row. */
    struct lane_receipts lanes[POSTBAG__LANES];
    int64_t due_us;   /* INT64_MAX: none */
    int64_t asked_us; /* the earliest; 0: none */
    uint32_t done;    /* rows that are DONE or have lapsed */
};

/* Remove the rows that are DONE and not owed, and compute the summaries. */
void postbag__unconfirmed_update(struct unconfirmed_list *u);
/* Make room for one _add. */
POSTBAG_CHECK int postbag__unconfirmed_reserve(struct unconfirmed_list *u);
/* Replaces a row of the same seq. */
void postbag__unconfirmed_add(
    struct unconfirmed_list *u, const struct receipt *row);
/* The index of the first row at or above seq; count if there is none. */
size_t postbag__unconfirmed_seek(const struct unconfirmed_list *u, int64_t seq);

#endif
