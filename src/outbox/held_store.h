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
    /* The fields below are used only when the struct is the current time. */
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
    int64_t is_parked; /* parked, and no crash is counted against it */
    int64_t is_suspect, has_met_outage; /* as a suspect of disconnects */
    int64_t was_turned_down;            /* its last refusal was temporary */
};
/* 1, 0 with all zeros if the row is not held, or an error. */
POSTBAG_CHECK int postbag__held_info(
    const struct dest *d, int64_t seq, struct held_info *out);
/* Counts the retry and behind rows of this row's key and lane that precede it
 * in the log.  Returns at most `most`, or an error. */
POSTBAG_CHECK int postbag__held_before(
    const struct dest *d, int64_t seq, uint32_t most);

/* Estimates the bytes of the file that a held row takes in addition to its
 * topic and payload.  The estimate is based on the newest held rows. */
POSTBAG_CHECK int postbag__held_row_overhead(
    const struct dest *d, int64_t page_size, int64_t *out);

/* The maximum length of a stored error text, which is always made printable. */
enum { HELD_ERROR_MAX = 200 };

/* The functions below run in the caller's fenced transaction. */

struct hold {
    /* "retry", "behind" or "dead".  "retry" is stored as "behind" if an older
       row of the same key waits. */
    const char *state;
    int attempts;
    const struct due *due; /* NULL: no due time */
    const char *error;
    int deaths;      /* crashes with the row in flight; see crash_marks.h */
    int is_outdated; /* the copy gets no RETAIN */
};

/* Copies a row of the log to outbox_held. */
POSTBAG_CHECK int postbag__held_hold(const struct dest *d, int64_t seq,
    const struct hold *hold, int64_t wall_ms);
/* Counting an attempt also clears `deaths`, since the broker has answered. */
enum attempts { ATTEMPTS_KEEP, ATTEMPTS_COUNT, ATTEMPTS_RESET };
/* Sets the row's due time.  If `error` is NULL, the stored text is kept. */
POSTBAG_CHECK int postbag__held_reschedule(const struct dest *d, int64_t seq,
    const struct due *due, const char *error, enum attempts attempts);

/* These two make the next row of the same key due.  They do nothing if an
 * operator has removed the row. */
/* Dead-letters the row.  `again` is when to requeue it, or NULL for never.  A
 * row is requeued in this way only once. */
POSTBAG_CHECK int postbag__held_dead_letter(const struct dest *d, int64_t seq,
    const char *error, int64_t wall_ms, const struct due *again);
/* Removes the row and counts it.  `loss` is the reason for outbox_lost.  If it
 * is NULL, the row was delivered, and the time goes to outbox_late. */
POSTBAG_CHECK int postbag__held_remove(
    const struct dest *d, int64_t seq, const char *loss, int64_t wall_ms);

/* Drops the oldest dead rows that the cursor has passed, at most 256, until the
 * limits hold.  Returns how many, or an error. */
POSTBAG_CHECK int postbag__held_trim_dead(const struct dest *d,
    uint32_t max_rows, uint32_t max_bytes, int64_t wall_ms);

/* Finds a due row of a lane, skipping the first `skip` due rows.  Returns 1, 0
 * or an error. */
POSTBAG_CHECK int postbag__held_due(const struct dest *d, int lane,
    int64_t skip, const struct due *now, int64_t *seq_out);
/* When the next row is due, in ms of this boot; 0: now; INT64_MAX: never. */
POSTBAG_CHECK int postbag__held_next_due(
    const struct dest *d, const struct due *now, int64_t *out);
/* Reads a held row by its seq.  Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__held_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);

#endif
