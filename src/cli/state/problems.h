/* SPDX-License-Identifier: MIT */
/* POSTBAG_PROBLEM_MAP as a table, for status, metrics and check. */
#ifndef POSTBAG_CLI_PROBLEMS_H
#define POSTBAG_CLI_PROBLEMS_H

#include "state/report.h"

struct problem {
    const char *name, *metric, *meaning;
    size_t offset; /* in struct postbag_stats */
    enum problem_kind kind;
    enum grade severity;
};

#define PROBLEM_INDEX(name, kind, severity, meaning) PROBLEM_##name,
enum { POSTBAG_PROBLEM_MAP(PROBLEM_INDEX) PROBLEM_COUNT };
enum { PROBLEM_TEXT_BYTES = 320 };

/* Ends with a row whose name is NULL. */
extern const struct problem problems[PROBLEM_COUNT + 1];

/* Whether the count is known.  Without the relay's state, only the losses
 * stored in the database are known. */
int problem_is_known(const struct problem *p, const struct report *r);
/* How often the problem occurred, or 0 if that is not known. */
uint32_t problem_count(const struct problem *p, const struct report *r);
/* Whether check reports it now. */
int problem_is_active(const struct problem *p, const struct report *r);
/* Write the problem's meaning, count and age to `text`, and return it. */
const char *problem_text(const struct problem *p, const struct report *r,
    char text[PROBLEM_TEXT_BYTES]);
/* How long a receipt has been overdue.  It counts from the relay's first
 * question about the message or, without the relay's state, from the put. */
int64_t problem_unconfirmed_ms(const struct report *r);

#endif
