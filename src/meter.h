/* SPDX-License-Identifier: MIT */
/*
 * Floor 0.  The figures of postbag/stats.h, which any thread may move and read.
 * Atomics of 32 bits, since armel and mipsel have no wider ones.  Zeros are a
 * new one.
 */
#ifndef POSTBAG_SRC_METER_H
#define POSTBAG_SRC_METER_H

#include <stdatomic.h>

#include "postbag/stats.h"

struct meter_histogram {
    atomic_uint sum_low, sum_high;
    atomic_uint buckets[POSTBAG_BUCKETS];
};

/* Numbers are moved by C's own operators, which are atomic on these. */
struct meter {
#define METER_HISTOGRAM(name, meaning) struct meter_histogram name;
#define METER_NUMBER(name, meaning) atomic_uint name;
    POSTBAG_HISTOGRAM_MAP(METER_HISTOGRAM)
    POSTBAG_STATS_MAP(METER_NUMBER)
};

/* Something took so long; less than nothing is nothing. */
void postbag__meter_observe(struct meter_histogram *h, int64_t ms);
/* Fill all but struct_size. */
void postbag__meter_read(const struct meter *m, struct postbag_stats *out);

#endif
