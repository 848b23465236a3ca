/* SPDX-License-Identifier: MIT */
/*
 * Estimates the age of rows that have no usable timestamp, from the time when the
 * relay first saw them.  This module does no I/O.
 *
 * The relay keeps a list of *marks*, which are stored in outbox_seen.  Each mark
 * says that the rows up to a seq existed at a certain time.  A row's age is counted
 * from the oldest mark that includes the row.
 *
 * When the list is full, the mark that matters least is removed.  The age of its
 * rows then counts from the next mark.  So a row may seem younger than it is and
 * expire late, but it never expires early.  For example, with 64 marks, a row that
 * is 32 hours old may seem only 24 hours old.
 */
#ifndef POSTBAG_SRC_FIRST_SEEN_H
#define POSTBAG_SRC_FIRST_SEEN_H

#include "base/moment.h"

enum { FIRST_SEEN_MARKS = 64 };

struct seen_mark {
    int64_t seq;
    struct moment at;
};

struct first_seen {
    struct seen_mark list[FIRST_SEEN_MARKS]; /* in order of time */
    int count;
};

/* Records that the rows up to seq exist now. */
void postbag__first_seen_add(
    struct first_seen *s, int64_t seq, const struct moment *now);
/* The rows whose age is still needed: all rows after the seq `settled`, and the
 * held rows.  The held rows have seqs from first_held to last_held.  If no row is
 * held, first_held and last_held are 0. */
struct live_rows {
    int64_t settled, first_held, last_held;
};
/* Removes the first-seen marks that no row in `live` needs.  Returns 1 if the
 * newest mark was removed. */
int postbag__first_seen_forget(
    struct first_seen *s, const struct live_rows *live);
/* Corrects the wall-clock time of marks that were made in this boot, before the
 * clock was set.  A later boot needs that time to compute ages.  Returns 1 if any
 * mark has changed. */
int postbag__first_seen_fix_clock(
    struct first_seen *s, const struct moment *now);
/* Returns the highest seq that was recorded as seen in this boot, or 0. */
int64_t postbag__first_seen_newest(
    const struct first_seen *s, const struct moment *now);
/*
 * Returns a lower bound on the row's age: the time since its first-seen mark.
 * For a mark of this boot, that time is measured by CLOCK_BOOTTIME.  For a mark
 * of an earlier boot, it is measured by the wall clock.  Such a mark counts only if
 * both the mark and `now` have a valid wall-clock time.
 */
int64_t postbag__first_seen_age_ms(
    const struct first_seen *s, int64_t seq, const struct moment *now);

#endif
