/* SPDX-License-Identifier: MIT */
/*
 * Lets one thread sleep until an event or a deadline.  The events come from an
 * eventfd that wake() writes to, from inotify (watch.c) and from the network
 * (network.c).
 *
 * The eventfd keeps a wake-up that comes between two waits.  Any thread may
 * call wake().  Only the waiting thread may call wait() and wake_watch().
 */
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include "linux_port.h"
#include "network.h"
#include "watch.h"

struct postbag_wake {
    int bell; /* the eventfd that wake() writes to */
    /* Set if wake() was called since the last wait.  Further calls then skip the
     * write to the eventfd. */
    atomic_int has_rung;
    struct watch watch;
    struct network network;
};

int postbag__linux_wake_new(void *ctx, struct postbag_wake **out)
{
    struct postbag_wake *w = malloc(sizeof(*w));

    (void)ctx;
    if (w == NULL)
        return POSTBAG_ENOMEM;
    atomic_init(&w->has_rung, 0);
    postbag__linux_watch_init(&w->watch);
    w->network = (struct network){.routes = -1, .resumes = -1};
    w->bell = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (w->bell < 0) {
        int cause = errno;

        free(w);
        return postbag__linux_error(cause);
    }
    *out = w;
    return POSTBAG_OK;
}

void postbag__linux_wake_free(void *ctx, struct postbag_wake *w)
{
    (void)ctx;
    if (w == NULL)
        return;
    postbag__linux_watch_free(&w->watch);
    postbag__linux_network_close(&w->network);
    (void)close(w->bell);
    free(w);
}

int postbag__linux_wake_watch(
    void *ctx, struct postbag_wake *w, const char *path)
{
    (void)ctx;
    postbag__linux_network_open(&w->network);
    return postbag__linux_watch_set(&w->watch, path);
}

void postbag__linux_wake(void *ctx, struct postbag_wake *w)
{
    const uint64_t one = 1;
    ssize_t put;

    (void)ctx;
    if (atomic_exchange(&w->has_rung, 1))
        return;
    /* The write fails only if the eventfd's counter is full.  A wake-up is then
     * already pending, so the failure is harmless. */
    put = write(w->bell, &one, sizeof(one));
    (void)put;
}

/* Clears a pending wake-up, and returns true if there was one.
 *
 * wake() sets has_rung, and writes to the eventfd only if that flag was clear.  So
 * the eventfd must be read before the flag is cleared.  In the opposite order, a
 * wake() between the two steps would set the flag, and our read would consume its
 * write.  The flag would stay set, so later calls of wake() would not write, and
 * would wake nobody. */
static bool silence(struct postbag_wake *w, bool is_readable)
{
    uint64_t rings;
    ssize_t got = is_readable ? read(w->bell, &rings, sizeof(rings)) : 0;

    (void)got;
    return atomic_exchange(&w->has_rung, 0);
}

/* Sleeps for at most left_us.  Returns the wake reasons, or 0 if there are
 * none. */
static unsigned sleep_once(struct postbag_wake *w, int64_t left_us)
{
    struct timespec left = {
        .tv_sec = (time_t)(left_us / 1000000),
        .tv_nsec = (long)(left_us % 1000000) * 1000,
    };
    /* ppoll ignores the descriptors that are -1 */
    struct pollfd fds[] = {
        {.fd = w->bell, .events = POLLIN},
        {.fd = w->watch.fd, .events = POLLIN},
        {.fd = w->network.routes, .events = POLLIN},
        {.fd = w->network.resumes, .events = POLLIN},
    };
    unsigned why;

    /* only EINTR can happen here, and the caller then checks the clock again */
    if (ppoll(fds, sizeof(fds) / sizeof(fds[0]), &left, NULL) < 0)
        return 0;
    why = postbag__linux_network_resumed(&w->network, fds[3].revents != 0);
    if (silence(w, fds[0].revents != 0))
        why |= POSTBAG_WOKEN;
    if (fds[1].revents != 0 && postbag__linux_watch_drain(&w->watch))
        why |= POSTBAG_FILE_CHANGED;
    if (fds[2].revents != 0)
        why |= postbag__linux_network_read(&w->network);
    return why;
}

unsigned postbag__linux_wait(
    void *ctx, struct postbag_wake *w, int64_t until_us)
{
    int64_t left_us;
    unsigned why;

    (void)ctx;
    if (postbag__linux_watch_ready(&w->watch))
        return POSTBAG_FILE_CHANGED;
    do {
        left_us = postbag__linux_left_us(until_us);
        why = sleep_once(w, left_us);
    } while (why == 0 && left_us > 0);
    return why;
}
