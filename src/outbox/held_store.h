/* SPDX-License-Identifier: MIT */
/* SQL of outbox_held: rows that wait for a retry, and dead letters. */
#ifndef POSTBAG_SRC_HELD_STORE_H
#define POSTBAG_SRC_HELD_STORE_H

#include "outbox/held_state.h"
#include "outbox/lost_store.h"
#include "outbox/row.h"

/* When a row may be tried again: CLOCK_BOOTTIME ms of one boot.  In another
 * boot it is due at once. */
struct due {
    const uint8_t *boot; /* 16 bytes */
    int64_t ms;
    /* Only when it stands for the current time: */
    int64_t furthest_ms; /* later times count as due, see moment.h */
    int first_lane;      /* lower lanes are skipped */
};

/* The due time of a parked row; see held_state.h. */
extern const struct due postbag__parked;

struct held_stats {
    int64_t newest; /* highest seq held; 0: none */
    int64_t live;   /* rows that are not dead: retry or behind */
    int64_t live_bytes;
    int64_t dead;
    int64_t dead_bytes;
};

POSTBAG_CHECK int postbag__held_stats(
    const struct dest *d, struct held_stats *out);
/* 1, 0 or an error. */
POSTBAG_CHECK int postbag__held_exists(const struct dest *d, int64_t seq);
/* What the retry rules need to know of a row; see held_state.h. */
struct held_info {
    int64_t attempts, crashes;
    int64_t is_live;
    int64_t is_parked;                  /* with no crash counted against it */
    int64_t is_suspect, has_met_outage; /* of ending connections */
    int64_t was_turned_down;            /* its last refusal was temporary */
};
/* 1, 0 with all zeros if the row is not held, or an error. */
POSTBAG_CHECK int postbag__held_info(
    const struct dest *d, int64_t seq, struct held_info *out);
/* How many retry and behind rows of this row's key and lane precede it in the
 * log?  No more than `most`, or an error. */
POSTBAG_CHECK int postbag__held_before(
    const struct dest *d, int64_t seq, uint32_t most);

/* About how much of the file a held row takes beyond its topic and payload,
 * judged by the newest ones. */
POSTBAG_CHECK int postbag__held_row_overhead(
    const struct dest *d, int64_t page_size, int64_t *out);

/* Most bytes of a stored error text, which is always made printable. */
enum { HELD_ERROR_MAX = 200 };

/* All below: in a fenced transaction of the caller. */

struct hold {
    const char *state; /* "retry", "behind" or "dead"; "retry" is kept as
                          "behind" where an older row of its key waits */
    int attempts;
    const struct due *due; /* NULL: not by the clock */
    const char *error;
    int deaths;      /* of the process, with it in flight; see crash_marks.h */
    int is_outdated; /* the copy gets no RETAIN */
};

/* Copy a row of the log. */
POSTBAG_CHECK int postbag__held_hold(const struct dest *d, int64_t seq,
    const struct hold *hold, int64_t wall_ms);
/* Counting an attempt also clears `deaths`, since the broker has answered. */
enum attempts { ATTEMPTS_KEEP, ATTEMPTS_COUNT, ATTEMPTS_RESET };
/* error NULL: keep the text. */
POSTBAG_CHECK int postbag__held_reschedule(const struct dest *d, int64_t seq,
    const struct due *due, const char *error, enum attempts attempts);

/* These two make the next row of the same key due.  They do nothing if an
 * operator has removed the row. */
/* Dead-letters it.  again: when to requeue it (only once); NULL: never. */
POSTBAG_CHECK int postbag__held_bury(const struct dest *d, int64_t seq,
    const char *error, int64_t wall_ms, const struct due *again);
/* Removes and counts it.  loss: the reason for outbox_lost; NULL: it was
 * delivered, and the time goes to outbox_late. */
POSTBAG_CHECK int postbag__held_remove(
    const struct dest *d, int64_t seq, const char *loss, int64_t wall_ms);

/* Drops the oldest dead rows that the cursor has passed, at most 256, until the
 * limits hold.  Returns how many, or an error. */
POSTBAG_CHECK int postbag__held_trim_dead(const struct dest *d,
    uint32_t max_rows, uint32_t max_bytes, int64_t wall_ms);

/* One of the rows of a lane that are due, after `skip` others of them: 1, 0 or
 * an error. */
POSTBAG_CHECK int postbag__held_due(const struct dest *d, int lane,
    int64_t skip, const struct due *now, int64_t *seq_out);
/* When the next row is due, in ms of this boot; 0: now; INT64_MAX: never. */
POSTBAG_CHECK int postbag__held_next_due(
    const struct dest *d, const struct due *now, int64_t *out);
/* A held row by seq: 1, 0 or an error. */
POSTBAG_CHECK int postbag__held_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);

#endif
