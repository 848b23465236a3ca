/* SPDX-License-Identifier: MIT */
/* See problems.h. */
#include "state/problems.h"

#include "common/when.h"

#define SUFFIX_COUNTER "_total"
#define SUFFIX_STATE ""
#define ROW(name, kind, severity, meaning) \
    {#name, #name SUFFIX_##kind, meaning, \
        offsetof(struct postbag_stats, name), KIND_##kind, \
        SEVERITY_##severity},

const struct problem problems[PROBLEM_COUNT + 1] = {POSTBAG_PROBLEM_MAP(ROW)};

static const struct postbag_problem *value_of(
    const struct problem *p, const struct report *r)
{
    return (const void *)((const char *)&r->live.stats + p->offset);
}

static int64_t age_s(const struct problem *p, const struct report *r)
{
    return when_boot_ms() / 1000 - value_of(p, r)->last_s;
}

uint32_t problem_count(const struct problem *p, const struct report *r)
{
    return report_link_is_known(r) ? value_of(p, r)->count : 0;
}

int problem_is_active(const struct problem *p, const struct report *r)
{
    if (p->severity == SEVERITY_OK || problem_count(p, r) == 0)
        return 0;
    return p->kind == KIND_STATE || age_s(p, r) < POSTBAG_PROBLEM_RECENT_S;
}

const char *problem_text(const struct problem *p, const struct report *r,
    char text[PROBLEM_TEXT_BYTES])
{
    unsigned long count = problem_count(p, r);
    struct words w;

    if (p->kind == KIND_STATE)
        (void)snprintf(text, PROBLEM_TEXT_BYTES, "%s: %lu", p->meaning, count);
    else
        (void)snprintf(text, PROBLEM_TEXT_BYTES, "%s: %lu, the last %s ago",
            p->meaning, count, words_span(&w, age_s(p, r) * 1000));
    return text;
}
