/* SPDX-License-Identifier: MIT */
/* Reads and writes the table outbox_held, which stores dead letters and the rows
 * that wait for a retry. */
#ifndef POSTBAG_SRC_HELD_STORE_H
#define POSTBAG_SRC_HELD_STORE_H

#include "outbox/held_state.h"
#include "outbox/lost_store.h"
#include "outbox/row.h"

/* The time at which a held row may be retried, as a boot id and milliseconds of
 * CLOCK_BOOTTIME.  After a reboot, the row is due at once. */
struct due {
    const uint8_t *boot; /* 16 bytes */
    int64_t ms;
    /* The fields below are used only in a search for due rows.  For such a search,
     * `boot` and `ms` are the current time. */
    /* The latest plausible due time.  A row with a later time counts as due now,
     * because that time must have been stored before a reset of the clock. */
    int64_t furthest_ms;
    int first_lane; /* the search skips lower lanes */
};

/* The special due time of a parked row, which is held because the broker refuses
 * its whole topic. */
extern const struct due postbag__parked;

struct held_stats {
    int64_t newest; /* the highest held seq; 0 if no row is held */
    int64_t live;   /* rows that are not dead: retry or behind */
    int64_t live_bytes;
    int64_t dead;
    int64_t dead_bytes;
    int64_t replayed; /* the ledger's count, which rises with each replay */
};

POSTBAG_CHECK int postbag__held_stats(
    const struct dest *d, struct held_stats *out);
/* The estimated size of a held row without its topic and payload. */
enum { HELD_ROW_BYTES = 256 };
/* The live rows that an operator's replay has queued. */
struct held_copies {
    int64_t rows, bytes;
};
/* This scans the destination's held rows. */
POSTBAG_CHECK int postbag__held_count_copies(
    const struct dest *d, struct held_copies *out);
/* Is the row `seq` in outbox_held?  Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__held_exists(const struct dest *d, int64_t seq);
/* The facts about a held row that decide how it is retried. */
struct held_info {
    int64_t attempts, crashes;
    int64_t is_live;
    /* Set if the row is held because the broker refuses its whole topic.  It is 0
     * for a row that is also suspected of crashing the relay. */
    int64_t is_parked;
    /* `is_suspect`: the row is suspected of causing disconnects.
     * `has_met_outage`: those disconnects may have been caused by outages
     * instead. */
    int64_t is_suspect, has_met_outage;
    /* Set if the row's last refusal had a temporary reason, such as "quota
     * exceeded". */
    int64_t was_turned_down;
};
/* Reads the facts about the held row `seq`.  Returns 1 or an error.  If the row is
 * not held, it returns 0 and zeroes *out. */
POSTBAG_CHECK int postbag__held_info(
    const struct dest *d, int64_t seq, struct held_info *out);
/* Counts the older held rows that have the same key and lane as the log row `seq`.
 * Dead rows are ignored, and counting stops at `most`.  Returns the count or an
 * error. */
POSTBAG_CHECK int postbag__held_before(
    const struct dest *d, int64_t seq, uint32_t most);
/* Selects the held rows that have the key and lane of the held row `seq`, oldest first
 * and without dead ones.  The columns are the seq, and whether the state is 'behind'.
 * Returns like SQL_SELECT. */
POSTBAG_CHECK int postbag__held_select_key(
    const struct dest *d, struct stmt *s, int64_t seq);

/* Estimates how many bytes a held row takes in the database file, in addition
 * to its topic and payload.  The estimate is based on the newest held rows. */
POSTBAG_CHECK int postbag__held_row_overhead(
    const struct dest *d, int64_t page_size, int64_t *out);

/* The maximum length of a stored error text, which is always made printable. */
enum { HELD_ERROR_MAX = 200 };

/* The functions below need a transaction from postbag__lease_begin, which checks
 * that we still own the lease. */

struct hold {
    /* One of "retry", "behind" and "dead".  If an older row of the same key
     * waits, "behind" is stored in place of "retry". */
    const char *state;
    int attempts;
    const struct due *due; /* when to retry; NULL stores no due time */
    const char *error;
    /* How often the relay crashed while the row was in flight. */
    int deaths;
    /* Set if a newer retained value has overtaken the row.  The held copy then
     * loses RETAIN. */
    int is_outdated;
};

/* Copies a row of the log to outbox_held. */
POSTBAG_CHECK int postbag__held_hold(const struct dest *d, int64_t seq,
    const struct hold *hold, int64_t wall_ms);
/* What postbag__held_reschedule does to the row's count of attempts.
 * ATTEMPTS_COUNT adds one attempt.  It also clears the row's count of crashes
 * (`deaths`), because the relay has survived sending the row and got the broker's
 * answer. */
enum attempts { ATTEMPTS_KEEP, ATTEMPTS_COUNT, ATTEMPTS_RESET };
/* Sets the row's due time.  If `error` is NULL, the stored text is kept. */
POSTBAG_CHECK int postbag__held_reschedule(const struct dest *d, int64_t seq,
    const struct due *due, const char *error, enum attempts attempts);

/* postbag__held_dead_letter and postbag__held_remove also make the next held row
 * of the same key due.  They do nothing if an operator has removed the row. */
/* Makes a held row dead.  `again` is the time at which the row is requeued
 * automatically, or NULL for never.  If the row has been requeued automatically
 * before, `again` is ignored and the row stays dead. */
POSTBAG_CHECK int postbag__held_dead_letter(const struct dest *d, int64_t seq,
    const char *error, int64_t wall_ms, const struct due *again);
/* Deletes a held row, and counts it as dropped or delivered.  For a dropped row,
 * `loss` is the reason to record in outbox_lost.  For a delivered row, `loss` is
 * NULL, and the time of delivery is recorded in outbox_late. */
POSTBAG_CHECK int postbag__held_remove(
    const struct dest *d, int64_t seq, const char *loss, int64_t wall_ms);

/* Drops the oldest dead rows until the remaining ones fit max_rows and
 * max_bytes.  One call drops at most 256 rows.  A row is dropped only if its
 * lane's cursor has reached it.  Returns how many rows were dropped, or an
 * error. */
POSTBAG_CHECK int postbag__held_trim_dead(const struct dest *d,
    uint32_t max_rows, uint32_t max_bytes, int64_t wall_ms);

/* Finds a due row of a lane, skipping the first `skip` due rows.  Returns 1, 0
 * or an error. */
POSTBAG_CHECK int postbag__held_due(const struct dest *d, int lane,
    int64_t skip, const struct due *now, int64_t *seq_out);
/* Sets *out to the time at which the next held row is due, in ms since boot.  The
 * time is 0 if a row is due now, and INT64_MAX if no row will become due. */
POSTBAG_CHECK int postbag__held_next_due(
    const struct dest *d, const struct due *now, int64_t *out);
/* Reads a held row by its seq.  Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__held_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);

#endif
