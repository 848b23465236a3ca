/* SPDX-License-Identifier: MIT */
/* POSTBAG_PROBLEM_MAP as a table, for status, metrics and check. */
#ifndef POSTBAG_CLI_PROBLEMS_H
#define POSTBAG_CLI_PROBLEMS_H

#include "state/report.h"

enum problem_kind { KIND_COUNTER, KIND_STATE };
enum problem_severity { SEVERITY_OK, SEVERITY_WARNING, SEVERITY_CRITICAL };

struct problem {
    const char *name, *metric, *meaning;
    size_t offset; /* in struct postbag_stats */
    enum problem_kind kind;
    enum problem_severity severity;
};

#define PROBLEM_INDEX(name, kind, severity, meaning) PROBLEM_##name,
enum { POSTBAG_PROBLEM_MAP(PROBLEM_INDEX) PROBLEM_COUNT };
enum { PROBLEM_TEXT_BYTES = 320 };

/* Ends with a row whose name is NULL. */
extern const struct problem problems[PROBLEM_COUNT + 1];

/* Without the relay's state, only stored losses are. */
int problem_is_known(const struct problem *p, const struct report *r);
/* 0 if it is not known. */
uint32_t problem_count(const struct problem *p, const struct report *r);
/* Whether check reports it now. */
int problem_is_active(const struct problem *p, const struct report *r);
/* Its meaning, count and age.  Returns text. */
const char *problem_text(const struct problem *p, const struct report *r,
    char text[PROBLEM_TEXT_BYTES]);
/* How long a receipt is overdue: since the relay's first question about the
 * message, or without the relay's state since its put. */
int64_t problem_unconfirmed_ms(const struct report *r);

#endif
