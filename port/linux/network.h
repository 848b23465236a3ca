/* SPDX-License-Identifier: MIT */
/* Notice new routes, removed addresses and the end of a suspend. */
#ifndef POSTBAG_LINUX_NETWORK_H
#define POSTBAG_LINUX_NETWORK_H

#include <stdint.h>

struct network {
    int routes;           /* netlink socket, or -1 */
    int resumes;          /* timerfd, or -1 */
    int64_t suspended_us; /* since boot */
};

/* May be repeated.  What the system forbids stays closed. */
void postbag__linux_network_open(struct network *n);
void postbag__linux_network_close(struct network *n);
/* Read from `routes`.  Returns bits of enum postbag_wake_reason. */
unsigned postbag__linux_network_read(const struct network *n);
/* POSTBAG_RESUMED or 0.  is_readable: `resumes` is. */
unsigned postbag__linux_network_resumed(struct network *n, int is_readable);

#endif
