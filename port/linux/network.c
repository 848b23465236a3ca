/* SPDX-License-Identifier: MIT */
/* Notices new routes, removed addresses and the end of a suspend.  wake.c calls
 * these functions on the thread that waits for events. */
#include "network.h"

#include <linux/rtnetlink.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "linux_port.h"

/* A suspend that is shorter than this is not reported, because a connection
 * survives it. */
#define SUSPEND_US 5000000
#define READS_MAX 64

/* Returns the total time that the system has been suspended since boot.  That is
 * boot_us, which counts suspended time, minus `awake`, which does not.  A delay
 * between the two readings can only make the result too low, so it is never
 * mistaken for a suspend. */
static int64_t suspended_us(void)
{
    int64_t boot_us = postbag__linux_mono_us(NULL);
    struct timespec awake = {0};

    (void)clock_gettime(CLOCK_MONOTONIC, &awake);
    return boot_us - (int64_t)awake.tv_sec * 1000000 - awake.tv_nsec / 1000;
}

/* Arms a timer that serves only to notice the end of a suspend.  It never
 * expires.  But the kernel cancels it when the system resumes or the clock is
 * set, and that makes its descriptor readable. */
static void arm(const struct network *n)
{
    static const struct itimerspec never;

    (void)timerfd_settime(
        n->resumes, TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET, &never, NULL);
}

void postbag__linux_network_open(struct network *n)
{
    static const struct sockaddr_nl groups = {.nl_family = AF_NETLINK,
        .nl_groups = RTMGRP_IPV4_ROUTE | RTMGRP_IPV6_ROUTE |
                     RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR};

    postbag__linux_network_close(n);
    n->suspended_us = suspended_us();
    n->resumes = timerfd_create(CLOCK_REALTIME, TFD_NONBLOCK | TFD_CLOEXEC);
    if (n->resumes >= 0)
        arm(n);
    n->routes = socket(
        AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE);
    if (n->routes >= 0) /* if bind fails, there are just no events */
        (void)bind(n->routes, (const struct sockaddr *)&groups, sizeof(groups));
}

void postbag__linux_network_close(struct network *n)
{
    if (n->routes >= 0)
        (void)close(n->routes);
    if (n->resumes >= 0)
        (void)close(n->resumes);
}

/* Reads the pending netlink events.  Each datagram holds one event.  A new address
 * is detected by the local route that the kernel adds for it.  For IPv6, that route
 * appears only once the address is usable. */
unsigned postbag__linux_network_read(const struct network *n)
{
    struct {
        struct nlmsghdr header;
        struct rtmsg route;
    } event = {0};
    unsigned why = 0;

    for (int i = 0; i < READS_MAX; i++) {
        if (recv(n->routes, &event, sizeof(event), 0) < 0)
            return errno == ENOBUFS
                       ? POSTBAG_ROUTE_ADDED | POSTBAG_ADDRESS_REMOVED
                       : why;
        if (event.header.nlmsg_type == RTM_DELADDR)
            why |= POSTBAG_ADDRESS_REMOVED;
        if (event.header.nlmsg_type == RTM_NEWROUTE &&
            event.route.rtm_type <= RTN_LOCAL)
            why |= POSTBAG_ROUTE_ADDED;
    }
    return why;
}

unsigned postbag__linux_network_resumed(struct network *n, int is_readable)
{
    if (n->resumes < 0)
        return 0;
    if (is_readable)
        arm(n);
    int64_t more_us = suspended_us() - n->suspended_us;
    if (more_us > 0)
        n->suspended_us += more_us;
    return more_us >= SUSPEND_US ? POSTBAG_RESUMED : 0;
}
