/* SPDX-License-Identifier: MIT */
/*
 * One lane's look-ahead: the rows between the cursor and the newest scanned
 * row, in commit order.
 *
 *      acked                                   scanned
 *        |  SETTLED?  FLYING  READY  FLYING ... |
 *        +--head-------------------------tail---+
 *
 * The head is never SETTLED: a settled prefix leaves at once and moves acked.
 * Everything is in RAM; the sender saves acked and the counters when due.
 */
#ifndef POSTBAG_SRC_LANE_H
#define POSTBAG_SRC_LANE_H

#include <stdint.h>

#include "postbag/postbag.h"

/* As many as there are priorities. */
enum { POSTBAG__LANES = 4 };
/* How many ranges of replaced rows a lane can record between two saves. */
enum { POSTBAG__LANE_RANGES = 16 };
enum entry_state {
    ENTRY_READY,
    ENTRY_FLYING,
    ENTRY_SETTLED,
    ENTRY_REFUSED /* its topic is blocked: see sender/retry/probe.c */
};
/* How a row was settled. */
enum outcome {
    OUTCOME_DELIVERED,
    OUTCOME_PASSED,
    OUTCOME_HELD,
    OUTCOME_EXPIRED,
    OUTCOME_DAMAGED,   /* it can be neither sent nor held */
    OUTCOME_DISCARDED, /* at the request of an operator */
    OUTCOME_REPLACED,  /* by a newer row with the same coalesce */
    OUTCOME_GONE       /* deleted from the log, and counted at that time */
};

/* The value of entry.batch while the entry's batch is being built. */
enum { ENTRY_NEXT_BATCH = 1023 };

struct entry {
    int64_t seq;
    uint32_t bytes; /* topic and payload */
    uint32_t key;   /* hash of its key, not 0; 0: no key */
    unsigned state : 5;
    unsigned awaits_drop : 1; /* to be dropped once older rows are settled */
    unsigned was_refused : 1; /* this row was refused, not only its topic */
    unsigned is_outdated : 1; /* see sender/retain_order.h */
    uint8_t turned_down; /* temporary refusals while others were accepted */
    unsigned outcome : 3;
    unsigned coalesces : 1; /* a newer row may replace it */
    unsigned splits : 2;    /* how far its failed batches were split */
    unsigned batch : 10;    /* in flight: its batch's slot, from 1; or 0 */
    union {
        /* if turned_down: the flow's `delivered` at the last refusal */
        uint32_t delivered_at_refusal;
        uint32_t reason; /* if ENTRY_REFUSED: the PUBACK's code */
        uint32_t topic;  /* otherwise: see sender/key_order.h */
    };
};

/* A range of dropped rows.  It is empty if n is 0. */
struct lost {
    int64_t lo, hi, n, bytes;
    int is_replay; /* delivered before, so no exact entry may list them */
};

/* Counts of the rows that the cursor has passed since the last save. */
struct lane_gain {
    int64_t rows, bytes, delivered, passed, dropped;
    struct lost lost; /* expired, damaged or discarded: one range per save */
    enum outcome lost_as;
    /* The last range takes all further rows, so it may span other rows too. */
    struct lost replaced[POSTBAG__LANE_RANGES];
};

struct lane {
    struct entry *ring;
    uint32_t size, head, count;
    int64_t acked;   /* every row of this lane up to here is settled */
    int64_t saved;   /* acked, as stored in the database */
    int64_t sent_hi; /* the highest seq that is reserved for sending */
    int64_t begun;   /* up to here rows may have been sent, or settled in RAM */
    int64_t scanned; /* rows up to here have been scanned */
    struct lane_gain gain;
};

POSTBAG_CHECK int postbag__lane_init(struct lane *l, uint32_t size);
void postbag__lane_free(struct lane *l);
/* Empties the lane, and restarts it from the stored acked and sent_hi. */
void postbag__lane_restart(struct lane *l, int64_t acked, int64_t sent_hi);
int postbag__lane_is_full(const struct lane *l);
/* Appends a row.  The ring must not be full. */
struct entry *postbag__lane_push(
    struct lane *l, int64_t seq, uint32_t bytes, uint32_t key);
/* The i-th entry from the head, i < count. */
struct entry *postbag__lane_at(struct lane *l, uint32_t i);
/* Does an earlier entry have the i-th entry's key?  Settled entries, and those
 * in the batch that is being built, do not count. */
int postbag__lane_has_older(struct lane *l, uint32_t i);
/* Does a later, unsettled entry have the same key as e? */
int postbag__lane_has_follower(struct lane *l, const struct entry *e);
/* NULL if the row is not in the ring. */
struct entry *postbag__lane_find(struct lane *l, int64_t seq);
/* The oldest unsettled entry if a later entry was delivered; otherwise NULL. */
struct entry *postbag__lane_overtaken(struct lane *l);
/* Settles an entry, and moves acked over the settled prefix. */
void postbag__lane_settle(
    struct lane *l, struct entry *e, enum outcome outcome);
/* 1: the row can be dropped now.  0: not before the older rows are settled.  -1:
 * save first, because a lane records only one range of dropped rows, with one
 * reason, between two saves. */
int postbag__lane_can_drop(
    struct lane *l, const struct entry *e, enum outcome why);
/* ENTRY_REFUSED becomes READY, so that those rows are checked again. */
void postbag__lane_reconsider(struct lane *l);
/* Nothing is in flight any more: FLYING and REFUSED become READY. */
void postbag__lane_release(struct lane *l);
/* Records that all rows up to seq were scanned.  If the lane is empty, its
 * cursor moves there. */
void postbag__lane_scanned_to(struct lane *l, int64_t seq);

#endif
