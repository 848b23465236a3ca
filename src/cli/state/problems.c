/* SPDX-License-Identifier: MIT */
/* See problems.h. */
#include "state/problems.h"

#include "base/utf8.h"
#include "common/when.h"

#define SUFFIX_COUNTER "_total"
#define SUFFIX_STATE ""
#define ROW(name, kind, severity, meaning) \
    {#name, #name SUFFIX_##kind, meaning, \
        offsetof(struct postbag_stats, name), KIND_##kind, GRADE_##severity},

const struct problem problems[PROBLEM_COUNT + 1] = {POSTBAG_PROBLEM_MAP(ROW)};

/* Return the problem's count from the relay's state file or from the database,
 * whichever is higher.  Either source can be the more recent one. */
static const struct postbag_problem *value_of(
    const struct problem *p, const struct report *r)
{
    const struct postbag_problem *current =
        (const void *)((const char *)&r->state.stats + p->offset);
    const struct postbag_problem *stored =
        (const void *)((const char *)&r->losses + p->offset);

    return report_link_is_known(r) && current->count >= stored->count ? current
                                                                      : stored;
}

uint32_t problem_count(const struct problem *p, const struct report *r)
{
    return value_of(p, r)->count;
}

int problem_is_known(const struct problem *p, const struct report *r)
{
    return report_link_is_known(r) || problem_count(p, r) != 0;
}

int problem_is_active(const struct problem *p, const struct report *r)
{
    return problem_grade((size_t)(p - problems), value_of(p, r),
               (uint32_t)(when_boot_ms() / 1000)) != GRADE_OK;
}

const char *problem_text(const struct problem *p, const struct report *r,
    char text[PROBLEM_TEXT_BYTES])
{
    unsigned long count = problem_count(p, r);
    uint32_t now_s = (uint32_t)(when_boot_ms() / 1000);
    int64_t age_s = (int32_t)(now_s - value_of(p, r)->last_s);
    char refusal[sizeof(r->local_refusal)];

    postbag__printable(refusal, sizeof(refusal), r->local_refusal);
    if (p - problems == POSTBAG_PROBLEM_forwards_blocked && refusal[0] != '\0')
        (void)snprintf(text, PROBLEM_TEXT_BYTES,
            "%s: %lu; the local broker refuses %s", p->meaning, count, refusal);
    else if (p->kind == KIND_STATE)
        (void)snprintf(text, PROBLEM_TEXT_BYTES, "%s: %lu", p->meaning, count);
    else
        (void)snprintf(text, PROBLEM_TEXT_BYTES, "%s: %lu, the last %s ago",
            p->meaning, count, AS_SPAN(age_s * 1000));
    return text;
}

int64_t problem_unconfirmed_ms(const struct report *r)
{
    int64_t asked_ms = r->state.asked_ms;
    int64_t now_ms = when_boot_ms();

    if (!report_link_is_known(r))
        return r->status.unconfirmed_age_ms;
    if (asked_ms == 0 || asked_ms > now_ms || r->status.unconfirmed == 0)
        return 0;
    return now_ms - asked_ms;
}
