/* SPDX-License-Identifier: MIT */
/*
 * The metrics of postbag/stats.h, which any thread may update and read.  They
 * are 32-bit atomics, since armel and mipsel have no wider ones.  A zeroed
 * struct is ready for use.
 */
#ifndef POSTBAG_SRC_METER_H
#define POSTBAG_SRC_METER_H

#include <stdatomic.h>

#include "postbag/stats.h"

struct meter_histogram {
    atomic_uint sum_low, sum_high;
    atomic_uint buckets[POSTBAG_BUCKETS];
};

/* The metric for one problem.  POSTBAG_PROBLEM_MAP gives each problem a kind:
 * - A STATE says how many cases exist now.  Assign to `count` directly.
 * - A COUNTER says how often the problem happened.  Call postbag__meter_count. */
struct meter_problem {
    atomic_uint count, last_s;
    atomic_uint quiet_s; /* no log line before this time */
};

/* Update the numbers with C's ordinary operators, which are atomic on these
 * types. */
struct meter {
#define METER_HISTOGRAM(name, meaning) struct meter_histogram name;
#define METER_NUMBER(name, meaning) atomic_uint name;
#define METER_PROBLEM(name, kind, severity, meaning) struct meter_problem name;
    POSTBAG_HISTOGRAM_MAP(METER_HISTOGRAM)
    POSTBAG_STATS_MAP(METER_NUMBER)
    POSTBAG_PROBLEM_MAP(METER_PROBLEM)
    atomic_uint resume_s; /* the end of the back end's latest pause, or 0 */
};

#define METER_INDEX(name, kind, severity, meaning) METER_##name,
enum { POSTBAG_PROBLEM_MAP(METER_INDEX) METER_PROBLEMS };

/* The names of the problems in their order, each ended by a NUL. */
extern const char postbag__problem_names[];

/* Returns the field of *s for problem number `id`.  The problems are consecutive
 * fields, and s->no_subscribers is the first. */
static inline struct postbag_problem *stats_problem(
    struct postbag_stats *s, size_t id)
{
    return (void *)((char *)s + offsetof(struct postbag_stats, no_subscribers) +
                    id * sizeof(struct postbag_problem));
}

/* Counts one occurrence of a problem of kind COUNTER.  Returns 1 if the caller
 * should log it: the first time, and then at most once in ten minutes. */
int postbag__meter_count(struct meter_problem *p, int64_t now_us);

/* Returns NULL for an unknown id. */
struct meter_problem *postbag__meter_problem(
    struct meter *m, enum postbag_problem_id id);

/* Records a duration.  A negative one counts as 0. */
void postbag__meter_observe(struct meter_histogram *h, int64_t ms);
/* Copies the metrics to *out.  It sets every field except struct_size. */
void postbag__meter_read(const struct meter *m, struct postbag_stats *out);

#endif
