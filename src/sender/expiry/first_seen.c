/* SPDX-License-Identifier: MIT */
/* See first_seen.h. */
#include "sender/expiry/first_seen.h"

#include <string.h>

static void take_out(struct first_seen *s, int i)
{
    s->count--;
    memmove(&s->list[i], &s->list[i + 1],
        sizeof(s->list[0]) * (size_t)(s->count - i));
}

static int64_t age_of(
    const struct first_seen *s, int i, const struct moment *now)
{
    return i < s->count ? postbag__moment_since_ms(&s->list[i].at, now, 0) : 0;
}

/* Returns the cost (0 to 1000) of removing mark i from a full list.  Without the
 * mark, its rows would seem too young.  The cost is the worst such error, in
 * thousandths of the row's true age.
 *
 * For example, marks i - 1, i and i + 1 are 10, 9 and 8 hours old.  The rows of mark
 * i were put after mark i - 1, so they are at most 10 hours old.  Without mark i
 * they would seem 8 hours old.  The error is 2 hours in 10, so the cost is 200.
 *
 * Mark 0 has the highest cost, because its rows can be of any age. */
static int64_t loss_of(
    const struct first_seen *s, int i, const struct moment *now)
{
    int64_t next = age_of(s, i + 1, now);
    int64_t oldest;

    if (age_of(s, i, now) <= next)
        return 0;
    if (i == 0)
        return 1000;
    oldest = age_of(s, i - 1, now);
    return oldest > 0 && oldest > next ? (oldest - next) * 1000 / oldest : 0;
}

static void thin_out(struct first_seen *s, const struct moment *now)
{
    int64_t least = INT64_MAX;
    int at = 0;

    for (int i = 0; i < s->count; i++) {
        int64_t loss = loss_of(s, i, now);

        if (loss < least) {
            least = loss;
            at = i;
        }
    }
    take_out(s, at);
}

void postbag__first_seen_add(
    struct first_seen *s, int64_t seq, const struct moment *now)
{
    if (s->count == FIRST_SEEN_MARKS)
        thin_out(s, now);
    s->list[s->count].seq = seq;
    s->list[s->count].at = *now;
    s->count++;
}

static int is_of_use(
    const struct first_seen *s, int i, const struct live_rows *live)
{
    const struct seen_mark *mark = &s->list[i];

    if (mark->seq > live->settled)
        return 1;
    if (live->first_held == 0 || mark->seq < live->first_held)
        return 0;
    /* All rows up to mark->seq are settled, so only held rows can still need this
     * mark.  A row's age counts from the oldest mark that includes the row.  So
     * this mark is useless if an earlier mark of the same boot includes every held
     * row. */
    for (int j = 0; j < i; j++)
        if (s->list[j].seq >= live->last_held &&
            postbag__moment_is_in(&s->list[j].at, mark->at.boot))
            return 0;
    return 1;
}

int postbag__first_seen_forget(
    struct first_seen *s, const struct live_rows *live)
{
    int is_newest = 0;

    for (int i = s->count - 1; i >= 0; i--)
        if (!is_of_use(s, i, live)) {
            is_newest |= i == s->count - 1;
            take_out(s, i);
        }
    return is_newest;
}

int postbag__first_seen_fix_clock(
    struct first_seen *s, const struct moment *now)
{
    int changed = 0;

    for (int i = 0; i < s->count; i++) {
        struct moment *at = &s->list[i].at;
        int64_t wall_ms = postbag__moment_wall_ms(at, now);

        changed |= wall_ms != 0 && wall_ms != at->wall_ms;
        if (wall_ms != 0)
            at->wall_ms = wall_ms;
    }
    return changed;
}

int64_t postbag__first_seen_newest(
    const struct first_seen *s, const struct moment *now)
{
    if (s->count == 0 ||
        !postbag__moment_is_in(&s->list[s->count - 1].at, now->boot))
        return 0;
    return s->list[s->count - 1].seq;
}

int64_t postbag__first_seen_age_ms(
    const struct first_seen *s, int64_t seq, const struct moment *now)
{
    int64_t most = 0;

    for (int i = 0; i < s->count; i++) {
        int64_t age = age_of(s, i, now);

        if (s->list[i].seq >= seq && age > most)
            most = age;
    }
    return most;
}
