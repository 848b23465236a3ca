/* SPDX-License-Identifier: MIT */
/* Notice new routes, removed addresses and the end of a suspend. */
#ifndef POSTBAG_LINUX_NETWORK_H
#define POSTBAG_LINUX_NETWORK_H

#include <stdint.h>

struct network {
    int routes;           /* netlink socket for route events, or -1 */
    int resumes;          /* timerfd that reports a resume, or -1 */
    int64_t suspended_us; /* total time in suspend since boot */
};

/* Opens n->routes and n->resumes, after closing them if they are open.  A
 * descriptor that cannot be opened is set to -1. */
void postbag__linux_network_open(struct network *n);
void postbag__linux_network_close(struct network *n);
/* Reads the events from n->routes.  Returns bits of enum postbag_wake_reason. */
unsigned postbag__linux_network_read(const struct network *n);
/* Returns POSTBAG_RESUMED if the system has been suspended for 5 s or more since
 * the last call, else 0.  Set is_readable if n->resumes is readable. */
unsigned postbag__linux_network_resumed(struct network *n, int is_readable);

#endif
