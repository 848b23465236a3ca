/* SPDX-License-Identifier: MIT */
/* See meter.h. */
#include "base/meter.h"

static const uint32_t bounds_ms[] = {POSTBAG_BUCKET_BOUNDS_MS};
_Static_assert(sizeof(bounds_ms) / sizeof(bounds_ms[0]) == POSTBAG_BUCKETS - 1,
    "each bucket but the last has a bound");

#define OFFSET(name, kind, severity, meaning) offsetof(struct meter, name),
static const uint16_t offsets[] = {POSTBAG_PROBLEM_MAP(OFFSET)};

#define NAME(name, kind, severity, meaning) #name "\0"
const char postbag__problem_names[] = POSTBAG_PROBLEM_MAP(NAME);

/* Adds a duration to the histogram.  The sum of all durations, in ms, is kept in
 * two 32-bit words.  A single word would overflow after just fifty messages that
 * each waited for a day. */
void postbag__meter_observe(struct meter_histogram *h, int64_t ms)
{
    uint64_t took = ms > 0 ? (uint64_t)ms : 0;
    uint64_t low = took & UINT32_MAX;
    uint64_t carry = (atomic_fetch_add(&h->sum_low, (unsigned)low) + low) >> 32;
    int i = 0;

    h->sum_high += (unsigned)((took >> 32) + carry);
    while (i < POSTBAG_BUCKETS - 1 && took > bounds_ms[i])
        i++;
    h->buckets[i]++;
}

int postbag__meter_count(struct meter_problem *p, int64_t now_us)
{
    enum { QUIET_S = 600 };
    unsigned now_s = (unsigned)(now_us / 1000000);

    p->last_s = now_s;
    p->count++;
    if (now_s < p->quiet_s)
        return 0;
    p->quiet_s = now_s + QUIET_S;
    return 1;
}

struct meter_problem *postbag__meter_problem(
    struct meter *m, enum postbag_problem_id id)
{

    if ((size_t)id >= METER_PROBLEMS)
        return NULL;
    return (void *)((char *)m + offsets[id]);
}

/* Reads the sum's high word before its low word.  In the other order, the result
 * would be too large if another thread carried into the high word between the two
 * reads. */
static void read_histogram(
    const struct meter_histogram *h, struct postbag_histogram *out)
{
    out->sum_ms = (uint64_t)h->sum_high << 32;
    out->sum_ms += h->sum_low;
    for (int i = 0; i < POSTBAG_BUCKETS; i++)
        out->buckets[i] = h->buckets[i];
}

void postbag__meter_read(const struct meter *m, struct postbag_stats *out)
{
#define READ_HISTOGRAM(name, meaning) read_histogram(&m->name, &out->name);
#define READ_NUMBER(name, meaning) out->name = m->name;
    POSTBAG_HISTOGRAM_MAP(READ_HISTOGRAM)
    POSTBAG_STATS_MAP(READ_NUMBER)
    for (size_t id = 0; id < METER_PROBLEMS; id++) {
        const struct meter_problem *p =
            (const void *)((const char *)m + offsets[id]);

        stats_problem(out, id)->count = p->count;
        stats_problem(out, id)->last_s = p->last_s;
    }
}
