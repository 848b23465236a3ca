/* SPDX-License-Identifier: MIT */
/* Tests the schedule that says when bulk messages may be sent. */
#include "postbag/port.h"
#include "sender/schedule.h"
#include "unit.h"

#define MIDNIGHT_MS POSTBAG_CLOCK_IS_SET_MS
#define SECOND INT64_C(1000000)
#define FOUR "01:00-02:00,01:00-02:00,01:00-02:00,01:30-03:00"

/*
 * Lists the minutes since boot at which the schedule opens (+) and closes (-),
 * over 25 hours.
 */
static const char *changes(const char *hours, int64_t boot_ms)
{
    static char text[100];
    struct schedule s = {0};
    int was = 0;

    text[0] = '\0';
    assert_ok(postbag__schedule_read(&s, hours, NULL));
    for (int64_t m = 0; m < 1500; m++) {
        int is =
            postbag__schedule_is_open(&s, m * 60 * SECOND, boot_ms + m * 60000);
        size_t len = strlen(text);

        if (is != was)
            (void)snprintf(
                text + len, sizeof(text) - len, "%c%d", is ? '+' : '-', (int)m);
        was = is;
    }
    return text;
}

PLAIN_CASE(test_schedule_allows_bulk_only_within_its_hours)
{
    assert_string_equal(changes("always", MIDNIGHT_MS), "+0");
    assert_string_equal(changes("00:00-24:00", MIDNIGHT_MS), "+0");
    assert_string_equal(changes("never", MIDNIGHT_MS), "");
    assert_string_equal(changes(FOUR "," FOUR, MIDNIGHT_MS), "+60-180");
    assert_string_equal(
        changes("22:00-06:00,12:00-12:15", MIDNIGHT_MS), "+0-360+720-735+1320");
    assert_string_equal(changes("22:00 - 6:00, 12:00-12:15 ", MIDNIGHT_MS),
        "+0-360+720-735+1320");
}

PLAIN_CASE(test_schedule_uses_the_time_since_boot_if_the_clock_is_unset)
{
    assert_string_equal(changes("always", 0), "+0");
    assert_string_equal(changes("never", 0), "");
    assert_string_equal(
        changes("22:00-23:00,21:50-21:59", 0), "+5-65+1435-1444+1445");
}

PLAIN_CASE(test_invalid_schedule_is_refused)
{
    static const char *const texts[] = {"night", "1:0-2:0", "01:00",
        "01:00-01:00", "24:00-01:00", "01:00-24:01", "01:60-03:00",
        "01:00-02:00,", "01:00-02:0 0", (FOUR "," FOUR ",05:00-06:00")};

    for (size_t i = 0; i < COUNT(texts); i++) {
        struct schedule s = {0};
        struct postbag_fault why = {0};

        assert_int_equal(
            postbag__schedule_read(&s, texts[i], &why), POSTBAG_EINVAL);
        assert_has(why.text, "bulk_hours");
    }
}

PLAIN_CASE(test_schedule_can_be_forced_closed_for_a_given_duration)
{
    struct schedule s = {0};

    assert_ok(postbag__schedule_read(&s, "always", NULL));
    postbag__schedule_overrule(&s, 0, 10);
    assert_false(postbag__schedule_is_open(&s, 0, 0));
    assert_false(postbag__schedule_is_open(&s, 10 * SECOND - 1, 0));
    assert_true(postbag__schedule_is_open(&s, 10 * SECOND, 0));
    postbag__schedule_overrule(&s, 0, 1u << 31);
    assert_false(postbag__schedule_is_open(&s, 11 * SECOND, 0));
    postbag__schedule_overrule(&s, 0, 0);
    assert_true(postbag__schedule_is_open(&s, 12 * SECOND, 0));
}

int main(void)
{
    return run_cases();
}
