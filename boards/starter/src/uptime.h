/* SPDX-License-Identifier: MIT */
/* A clock for intervals, which does not jump when the date is set. */
#ifndef FIRMWARE_UPTIME_H
#define FIRMWARE_UPTIME_H

#include <time.h>

static inline time_t uptime_s(void)
{
    struct timespec now = {0};

    (void)clock_gettime(CLOCK_BOOTTIME, &now);
    return now.tv_sec;
}

#endif
