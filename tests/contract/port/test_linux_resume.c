/* SPDX-License-Identifier: MIT */
/* Tests the detection of a suspend, with a mock clock in which only
   CLOCK_BOOTTIME jumps. */
#include <time.h>

#include "postbag/linux.h"
#include "unit.h"

static time_t suspended_s;

static int mock_clock(clockid_t clock, struct timespec *out)
{
    int result = clock_gettime(clock, out);
    out->tv_sec += clock == CLOCK_BOOTTIME ? suspended_s : 0;
    return result;
}

#define clock_gettime mock_clock
#include "clock.c"   /* NOLINT(bugprone-suspicious-include) */
#include "network.c" /* NOLINT(bugprone-suspicious-include) */

PLAIN_CASE(test_only_a_long_suspend_is_reported_as_a_resume)
{
    struct network n = {.routes = -1, .resumes = -1};

    suspended_s = 1000;
    postbag__linux_network_open(&n);
    for (int i = 0; i < 10; i++) {
        suspended_s++;
        assert_int_equal(postbag__linux_network_resumed(&n, 1), 0);
    }
    suspended_s += 60;
    assert_int_equal(postbag__linux_network_resumed(&n, 1), POSTBAG_RESUMED);
    assert_int_equal(postbag__linux_network_resumed(&n, 0), 0);
    postbag__linux_network_close(&n);
}

int main(void)
{
    return run_cases();
}
