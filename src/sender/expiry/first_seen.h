/* SPDX-License-Identifier: MIT */
/*
 * First-seen times: the age of rows that have no usable timestamp.  Each mark
 * says that the rows up to a seq existed at a certain time.
 *
 * When the list is full, the mark that matters least is removed.  Marks thus
 * thin out with age, and a row may seem slightly younger than it is, but never
 * older.  With 64 marks, a drop after a day can be late by a quarter of the
 * row's age.  The marks are stored in outbox_seen.  Pure.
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
/* The rows whose age is still needed: all after `settled`, and some from
 * first_held to last_held (0: none). */
struct live_rows {
    int64_t settled, first_held, last_held;
};
/* Remove the marks that those rows do not need.  Returns 1 if that includes the
 * newest. */
int postbag__first_seen_forget(
    struct first_seen *s, const struct live_rows *live);
/* Correct the marks that this boot made before the wall clock was set, so that
 * later boots can use them.  Returns 1 if there were any. */
int postbag__first_seen_fix_clock(
    struct first_seen *s, const struct moment *now);
/* Up to which seq rows were seen in this boot; 0: none. */
int64_t postbag__first_seen_newest(
    const struct first_seen *s, const struct moment *now);
/*
 * Returns a lower bound on the row's age.  A mark of this boot is compared by
 * CLOCK_BOOTTIME.  A mark of another boot is compared by the wall clock, if that
 * was set then and is set now.
 */
int64_t postbag__first_seen_age_ms(
    const struct first_seen *s, int64_t seq, const struct moment *now);

#endif
