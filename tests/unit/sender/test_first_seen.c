/* SPDX-License-Identifier: MIT */
/* Tests the list from which the relay estimates a row's age, even after a reboot.
 * Each entry of the list records when the relay first saw the rows up to some
 * seq. */
#include "sender/expiry/first_seen.h"

#include "unit.h"

#define CASE(name) CASE_WITH(set_up, NULL, name)

enum { SECOND = 1000, HOUR = 3600 * SECOND };
static const int64_t day_of_2026 = INT64_C(1767225600000);

static struct first_seen s;

static struct moment at(int boot, int64_t mono_ms, int64_t wall_ms)
{
    struct moment m = {.wall_ms = wall_ms, .mono_ms = mono_ms};

    m.boot[0] = (uint8_t)boot;
    return m;
}

/* Records that the rows up to `seq` were first seen at mono_ms in boot 1.  Within
 * one boot, the wall clock does not matter. */
static void see(int64_t seq, int64_t mono_ms)
{
    struct moment now = at(1, mono_ms, 0);

    postbag__first_seen_add(&s, seq, &now);
}

static int64_t age(int64_t seq, int64_t mono_ms)
{
    struct moment now = at(1, mono_ms, 0);

    return postbag__first_seen_age_ms(&s, seq, &now);
}

static int set_up(void **state)
{
    (void)state;
    memset(&s, 0, sizeof(s));
    return 0;
}

CASE(test_row_age_counts_from_the_first_time_its_seq_was_seen)
{
    see(10, 1000);
    see(20, 5000);
    assert_int_equal(age(1, 9000), 8000);
    assert_int_equal(age(10, 9000), 8000);
    assert_int_equal(age(11, 9000), 4000);
    assert_int_equal(age(21, 9000), 0);
}

CASE(test_highest_seen_seq_ignores_entries_from_other_boots)
{
    struct moment here = at(1, 0, 0);
    struct moment elsewhere = at(2, 0, 0);

    assert_int_equal(postbag__first_seen_newest(&s, &here), 0);
    see(10, 1000);
    see(20, 2000);
    assert_int_equal(postbag__first_seen_newest(&s, &here), 20);
    assert_int_equal(postbag__first_seen_newest(&s, &elsewhere), 0);
}

static int forget(int64_t settled, int64_t first_held, int64_t last_held)
{
    const struct live_rows who = {settled, first_held, last_held};

    return postbag__first_seen_forget(&s, &who);
}

CASE(test_first_seen_times_of_settled_rows_are_removed)
{
    see(10, 1000);
    see(20, 2000);
    see(30, 3000);
    assert_false(forget(20, 0, 0));
    assert_int_equal(s.count, 1);
    assert_int_equal(age(5, 4000), 1000);
    assert_true(forget(30, 0, 0));
    assert_int_equal(s.count, 0);
}

CASE(test_first_seen_times_of_held_rows_are_kept)
{
    see(10, 1000);
    see(20, 2000);
    see(30, 3000);
    see(40, 4000);
    assert_true(forget(40, 15, 25));
    assert_int_equal(s.count, 2);
    assert_int_equal(age(15, 5000), 3000);
    assert_int_equal(age(25, 5000), 2000);
}

/* Row 10 is held.  The first entry that covers it comes from an earlier boot, and
 * may be useless for computing its age.  So the list must also keep the entry from
 * the current boot, as a fallback. */
CASE(test_held_row_keeps_a_first_seen_time_from_each_boot)
{
    struct moment elsewhere = at(2, 500, 0);

    postbag__first_seen_add(&s, 10, &elsewhere);
    see(20, 2000);
    assert_false(forget(20, 10, 10));
    assert_int_equal(s.count, 2);
}

/*
 * One row is seen every 5 s for five days.  No age is overestimated, and none
 * is underestimated by more than about a third.
 */
CASE(test_ages_stay_roughly_right_when_old_entries_are_merged)
{
    int64_t rows = 0;
    int64_t now = 0;

    while (now < INT64_C(5) * 24 * HOUR) {
        now += 5 * SECOND;
        see(++rows, now);
    }
    assert_true(s.count <= FIRST_SEEN_MARKS);
    for (int64_t seq = 1; seq <= rows; seq += 1 + (rows - seq) / 16) {
        int64_t real = now + 5 * SECOND - seq * 5 * SECOND;
        int64_t told = age(seq, now + 5 * SECOND);

        assert_true(told <= real);
        assert_true(told >= real * 2 / 3 - 5 * SECOND);
    }
}

CASE(test_age_spans_a_reboot_only_if_the_clock_was_set_before_and_after_it)
{
    static const struct {
        int64_t then, now, age;
    } all[] = {
        {day_of_2026, day_of_2026 + 7000, 7000},
        {POSTBAG_CLOCK_IS_SET_MS - 1, day_of_2026, 0},
        {day_of_2026, 5000, 0},
        {day_of_2026, day_of_2026 - 1, 0},
    };

    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        struct moment then = at(1, 999999, all[i].then);
        struct moment now = at(2, 1000, all[i].now);

        (void)set_up(state);
        postbag__first_seen_add(&s, 10, &then);
        assert_int_equal(postbag__first_seen_age_ms(&s, 5, &now), all[i].age);
    }
}

CASE(test_row_age_includes_time_before_a_reboot_if_the_clock_is_set)
{
    struct moment then = at(1, 50000, day_of_2026);
    struct moment again = at(2, 1000, day_of_2026 + 60000);
    struct moment now = at(2, 3000, day_of_2026 + 62000);

    postbag__first_seen_add(&s, 10, &then);
    postbag__first_seen_add(&s, 20, &again);
    assert_int_equal(postbag__first_seen_age_ms(&s, 10, &now), 62000);
    assert_int_equal(postbag__first_seen_age_ms(&s, 11, &now), 2000);
    /* If the clock is not set, the age comes from this boot's entry. */
    now.wall_ms = 62000;
    assert_int_equal(postbag__first_seen_age_ms(&s, 10, &now), 2000);
}

CASE(test_first_seen_times_are_corrected_when_the_clock_is_set)
{
    struct moment then = at(1, 50000, 5);
    struct moment unset = at(1, 51000, 1005);
    struct moment set = at(1, 60000, day_of_2026);
    struct moment later = at(2, 1, day_of_2026 + 1000);

    postbag__first_seen_add(&s, 10, &then);
    assert_int_equal(postbag__first_seen_fix_clock(&s, &unset), 0);
    assert_int_equal(postbag__first_seen_fix_clock(&s, &set), 1);
    assert_int_equal(postbag__first_seen_fix_clock(&s, &set), 0);
    assert_int_equal(postbag__first_seen_age_ms(&s, 10, &set), 10000);
    assert_int_equal(postbag__first_seen_age_ms(&s, 10, &later), 11000);
}

/* One entry comes from another boot, in which the wall clock was not set.  No age
 * can be computed from it, so it is evicted first when the list is full. */
CASE(test_unusable_first_seen_times_are_evicted_first)
{
    struct moment then = at(2, 50000, 5);

    see(1, 1000);
    postbag__first_seen_add(&s, 2, &then);
    for (int i = 0; i < FIRST_SEEN_MARKS; i++)
        see(3 + i, 2000 + 1000 * i);
    for (int i = 0; i < s.count; i++)
        assert_int_equal(s.list[i].at.boot[0], 1);
}

int main(void)
{
    return run_cases();
}
