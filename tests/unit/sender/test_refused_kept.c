/* SPDX-License-Identifier: MIT */
/* ctest: full gate */
/* Tests that refused messages are kept with overflow = reject.  The tests use a
 * mock broker with an ACL, a mock disk, and simulated time. */
#include "acl_broker.h"

/* The refused messages outgrow their share of the disk. */
static void keep_refused(struct bench *b, int mib, int is_urgent)
{
    fill_half(b, mib, is_urgent ? "'no/a', NULL, 1" : "'no/a', NULL, 0");
    put(b, 50, is_urgent ? "'ok', NULL, 1" : "'ok', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    put(b, 1, "'alarm', NULL, 2");
    run_seconds(b, 10);
    assert_int_equal(total(b, "dropped"), 0);
    assert_true(b->r.e.sender.held.limit.is_reached);
    assert_true(broker.has[newest(b)]);
    assert_all_arrive(b);
}

CASE(test_refused_bulk_is_kept_by_default_and_an_alarm_still_passes)
{
    keep_refused(b, 4, 0);
}

CASE(test_refused_urgent_messages_are_kept_and_an_alarm_still_passes)
{
    keep_refused(b, 4, 1);
}

LONG_CASE(test_alarm_passes_more_refused_messages_than_the_default_limit)
{
    keep_refused(b, 12, 0);
}

int main(void)
{
    install_limited_disk();
    return run_cases();
}
