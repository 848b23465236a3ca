/* SPDX-License-Identifier: MIT */
/*
 * One lane's look-ahead: a ring in RAM with an entry for each of the lane's next
 * rows, in commit order.  It begins after the cursor `acked`, and ends at the last
 * row that was read from the log, `scanned`.  For example:
 *
 *      acked                                   scanned
 *        |  FLYING  SETTLED  READY  FLYING ...  |
 *        +--head-------------------------tail---+
 *
 * The entry at the head is never SETTLED.  As soon as it settles, it is removed,
 * and `acked` moves past it.  This module does not write to the database.  The
 * sender saves `acked` and the lane's counters from time to time.
 */
#ifndef POSTBAG_SRC_LANE_H
#define POSTBAG_SRC_LANE_H

#include <stdint.h>

#include "postbag/postbag.h"

/* The number of lanes: one for each priority. */
enum { POSTBAG__LANES = 4 };
/* How many ranges of coalesced rows a lane can record between two cursor saves. */
enum { POSTBAG__LANE_RANGES = 16 };
/* The same for expired, damaged and discarded rows.  Each needs an exact range, so the
 * cursor is saved when they are used up. */
enum { POSTBAG__LOST_RANGES = 32 };
enum entry_state {
    ENTRY_READY,
    ENTRY_FLYING,
    ENTRY_SETTLED,
    /* The row waits unsent, because the broker refuses its topic. */
    ENTRY_REFUSED
};
/* How a row was settled. */
enum outcome {
    OUTCOME_DELIVERED,
    OUTCOME_PASSED,
    OUTCOME_HELD,
    OUTCOME_EXPIRED,
    OUTCOME_DAMAGED,   /* the row can be neither sent nor held */
    OUTCOME_DISCARDED, /* at the request of an operator */
    OUTCOME_REPLACED,  /* coalescing has replaced it with a newer row */
    /* The row was deleted from the log, and whoever deleted it has counted it. */
    OUTCOME_GONE
};

/* The value of entry.batch while the entry's batch is being built. */
enum { ENTRY_NEXT_BATCH = 1023 };

struct entry {
    int64_t seq;
    uint32_t bytes; /* the size of topic and payload */
    uint32_t key;   /* a hash of the row's key; 0 only if it has no key */
    unsigned state : 3;
    unsigned is_chained : 1; /* as in struct row, once the row is being sent */
    /* Set while the row is in flight behind a refused bundle of its key.  The back end
     * will ignore it, so its PUBACK does not settle it. */
    unsigned must_repeat : 1;
    /* Set if the row is to be dropped as soon as all older rows are settled. */
    unsigned awaits_drop : 1;
    /* Set if the broker refused this very row, and not only other rows of its
     * topic. */
    unsigned was_refused : 1;
    /* Set if a newer retained value of the topic has overtaken this row, which is
     * therefore sent without RETAIN. */
    unsigned is_outdated : 1;
    /* How often the broker has refused this row with a reason code that blames
     * the send rate or the connection.  A repeated refusal counts only if
     * another message was delivered in between.  A high count therefore
     * suggests that the real cause is the row itself. */
    uint8_t turned_down;
    unsigned outcome : 3;
    unsigned coalesces : 1; /* a newer row may replace this row by coalescing */
    /* A higher value makes this row's next batch smaller.  The value rises when a
     * batch that contains the row fails. */
    unsigned splits : 2;
    /* If the row is in flight in a batch: the number of that batch's window
     * slot, counted from 1.  It is 0 if the row is in no batch. */
    unsigned batch : 10;
    union {
        /* How many messages the sender had delivered when this row was last
         * refused.  A comparison with the current count shows whether any was
         * delivered since.  Valid only if `turned_down` is not 0. */
        uint32_t delivered_at_refusal;
        uint32_t reason; /* in state ENTRY_REFUSED: the PUBACK's reason code */
        uint32_t topic;  /* in all other cases: the hash of the row's topic */
    };
};

/* A range of dropped rows.  It is empty if n is 0. */
struct lost {
    int64_t lo, hi, n, bytes;
    /* Set if the rows had been queued for a second delivery.  The broker may
     * already have them, so outbox_lost records only their number and does not list
     * their seqs as dropped. */
    int is_replay;
};

/* Counts the rows that the cursor has moved past since its last save. */
struct lane_gain {
    int64_t rows, bytes, delivered, passed, dropped;
    /* The rows that were dropped as expired, damaged or discarded. */
    struct lost lost[POSTBAG__LOST_RANGES];
    uint8_t lost_as[POSTBAG__LOST_RANGES]; /* each range's enum outcome */
    int lost_count;
    /* The ranges of rows that coalescing has replaced.  Once the array is full,
     * further rows extend its last range.  That range may then include rows that
     * were not replaced. */
    struct lost replaced[POSTBAG__LANE_RANGES];
};

struct lane {
    struct entry *ring;
    uint32_t size, head, count;
    int64_t acked;   /* every row of this lane up to here is settled */
    int64_t saved;   /* acked, as stored in the database */
    int64_t sent_hi; /* the highest seq that is reserved for sending */
    /* The highest seq that the sender has begun to work on.  A row up to here may
     * have been sent, or settled in memory, so it must stay reserved.  The rows
     * from here to sent_hi are untouched, and their reservation can be released. */
    int64_t begun;
    /* The log was searched for this lane's rows up to this seq. */
    int64_t scanned;
    /* The newest row that this relay has dropped or held as the cursor passed it, or 0. */
    int64_t skipped;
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
/* Returns the i-th entry from the head.  `i` must be less than l->count. */
struct entry *postbag__lane_at(struct lane *l, uint32_t i);
/* Returns 1 if an earlier entry has the same key as the i-th entry.  It ignores
 * settled entries, and entries in the batch that is being built. */
int postbag__lane_has_older(struct lane *l, uint32_t i);
/* Does a later, unsettled entry have the same key as e? */
int postbag__lane_has_follower(struct lane *l, const struct entry *e);
/* Returns the index of the first entry whose seq is at least `seq`, or l->count. */
uint32_t postbag__lane_seek(struct lane *l, int64_t seq);
/* Returns the entry of the row `seq`, or NULL if the row is not in the ring. */
struct entry *postbag__lane_find(struct lane *l, int64_t seq);
/* Returns the oldest unsettled entry if it was overtaken, which means that a newer
 * entry is already delivered.  Otherwise returns NULL. */
struct entry *postbag__lane_overtaken(struct lane *l);
/* Settles an entry.  Settled entries at the head of the ring are then removed, and
 * the cursor l->acked moves past them. */
void postbag__lane_settle(
    struct lane *l, struct entry *e, enum outcome outcome);
/* Checks whether the entry can be dropped for the reason `why`.
 *
 * A lane records its expired, damaged or discarded rows as ranges.  The rows in a
 * range must be consecutive, and must all be dropped for the same reason.  The lane
 * can hold only POSTBAG__LOST_RANGES until its cursor is saved.
 *
 * Returns:
 *    1  if the entry can be dropped now;
 *    0  if older rows must be settled first;
 *   -1  if no range is left for the entry, so the cursor must be saved first. */
int postbag__lane_can_drop(
    struct lane *l, const struct entry *e, enum outcome why);
/* Changes every ENTRY_REFUSED entry to ENTRY_READY.  The sender then checks again
 * whether the broker refuses each entry's topic. */
void postbag__lane_reconsider(struct lane *l);
/* Call this when nothing is in flight any more.  Changes every ENTRY_FLYING and
 * ENTRY_REFUSED entry to ENTRY_READY. */
void postbag__lane_release(struct lane *l);
/* Records that the log was scanned up to `seq`.  If the ring is empty, the cursor
 * l->acked moves to the last scanned seq. */
void postbag__lane_scanned_to(struct lane *l, int64_t seq);

#endif
