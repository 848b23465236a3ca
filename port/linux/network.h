/* SPDX-License-Identifier: MIT */
/* Notice new routes, removed addresses and the end of a suspend. */
#ifndef POSTBAG_LINUX_NETWORK_H
#define POSTBAG_LINUX_NETWORK_H

#include <stdint.h>

struct network {
    int routes;           /* netlink socket, or -1 */
    int resumes;          /* timerfd, or -1 */
    int64_t suspended_us; /* total time in suspend since boot */
};

/* May be called again.  A descriptor that the system refuses stays -1. */
void postbag__linux_network_open(struct network *n);
void postbag__linux_network_close(struct network *n);
/* Read from `routes`.  Returns bits of enum postbag_wake_reason. */
unsigned postbag__linux_network_read(const struct network *n);
/* Returns POSTBAG_RESUMED or 0.  Set is_readable if `resumes` is readable. */
unsigned postbag__linux_network_resumed(struct network *n, int is_readable);

#endif
