/* SPDX-License-Identifier: MIT */
/* The problems that a relay counts (POSTBAG_PROBLEM_MAP), as a table for the
 * commands status, metrics and check. */
#ifndef POSTBAG_CLI_PROBLEMS_H
#define POSTBAG_CLI_PROBLEMS_H

#include "state/report.h"

struct problem {
    const char *name, *metric, *meaning;
    size_t offset; /* offset of the count in struct postbag_stats */
    enum problem_kind kind;
    enum grade severity;
};

#define PROBLEM_INDEX(name, kind, severity, meaning) PROBLEM_##name,
enum { POSTBAG_PROBLEM_MAP(PROBLEM_INDEX) PROBLEM_COUNT };
enum { PROBLEM_TEXT_BYTES = 320 };

/* The table of all problems.  It ends with a row whose name is NULL. */
extern const struct problem problems[PROBLEM_COUNT + 1];

/* Whether the problem's count is known.  Without a current state file from the
 * relay, the only known counts are the losses that the database has recorded. */
int problem_is_known(const struct problem *p, const struct report *r);
/* How often the problem occurred, or 0 if that is not known. */
uint32_t problem_count(const struct problem *p, const struct report *r);
/* Whether `postbag check` would report this problem now. */
int problem_is_active(const struct problem *p, const struct report *r);
/* Write the problem's meaning, count and age to `text`.  Returns `text`. */
const char *problem_text(const struct problem *p, const struct report *r,
    char text[PROBLEM_TEXT_BYTES]);
/* Return the longest time that a message has waited for its receipt.  The wait
 * starts when the relay first asks the back end about the message.  Without a state
 * file, return the age of the oldest unconfirmed message instead. */
int64_t problem_unconfirmed_ms(const struct report *r);

#endif
