/* SPDX-License-Identifier: MIT */
/* Tests how the alarm level (in percent) follows the outbox's fill (in thousandths
 * of the limit) as it rises and falls. */
#include "maintenance/alarm.h"

#include "unit.h"

PLAIN_CASE(test_level_rises_at_each_threshold)
{
    static const struct {
        int64_t fill;
        int level;
    } all[] = {{0, 0}, {499, 0}, {500, 50}, {799, 50}, {800, 80}, {949, 80},
        {950, 95}, {999, 95}, {1000, 100}, {5000, 100}};

    for (size_t i = 0; i < COUNT(all); i++)
        assert_int_equal(postbag__alarm_level(0, all[i].fill), all[i].level);
}

PLAIN_CASE(
    test_alarm_level_falls_only_when_the_fill_is_well_below_the_threshold)
{
    static const struct {
        int before;
        int64_t fill;
        int level;
    } all[] = {{100, 999, 100}, {100, 950, 100}, {100, 949, 95}, {95, 900, 95},
        {95, 899, 80}, {80, 750, 80}, {80, 749, 50}, {50, 450, 50},
        {50, 449, 0}, {100, 0, 0}, {100, 760, 80}};

    for (size_t i = 0; i < COUNT(all); i++)
        assert_int_equal(
            postbag__alarm_level(all[i].before, all[i].fill), all[i].level);
}

PLAIN_CASE(test_level_does_not_flap_around_a_threshold)
{
    int level = 0;
    int changes = 0;

    for (int i = 0; i < 1000; i++) {
        int now = postbag__alarm_level(level, 780 + i * 7 % 41);

        changes += now != level;
        level = now;
    }
    assert_int_equal(level, 80);
    assert_int_equal(changes, 2); /* the level went from 0 to 50 to 80 */
}

int main(void)
{
    return run_cases();
}
