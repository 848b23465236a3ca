/* SPDX-License-Identifier: MIT */
/*
 * Makes a test program publish live values from a thread of its own, from
 * postbag_start until postbag_close.  Link it with --wrap for those two calls and for
 * postbag_stop.  The program must have only one engine at a time.
 *
 *   POSTBAG_TEST_VALUES="GAP_US BYTES TOPIC"
 *   POSTBAG_TEST_RETAIN=1       retains the values
 *   POSTBAG_TEST_LAST_VALUES=N  publishes N more at once, right before postbag_stop
 *
 * A payload is "PID NUMBER ", padded with dots to BYTES.  The numbers count the calls.
 */
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "postbag/postbag.h"

__typeof__(postbag_start) __wrap_postbag_start, __real_postbag_start;
__typeof__(postbag_stop) __wrap_postbag_stop, __real_postbag_stop;
__typeof__(postbag_close) __wrap_postbag_close, __real_postbag_close;

static struct {
    struct postbag *engine; /* NULL while the thread does not run */
    pthread_t thread;
    atomic_int must_end;
    long gap_us;
    size_t bytes;
    const char *topic;
    unsigned retain;
    atomic_ulong calls;
} feed;

static void publish_next(void)
{
    char payload[POSTBAG_LIVE_MAX];
    size_t len = (size_t)snprintf(
        payload, sizeof(payload), "%ld %lu ", (long)getpid(), ++feed.calls);
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = feed.topic,
        .payload = payload,
        .payload_len = len > feed.bytes ? len : feed.bytes,
        .retain = feed.retain};

    memset(payload + len, '.', sizeof(payload) - len);
    (void)postbag_publish_live(feed.engine, &m);
}

static void *publish_until_the_end(void *unused)
{
    const struct timespec gap = {.tv_sec = feed.gap_us / 1000000,
        .tv_nsec = feed.gap_us % 1000000 * 1000};
    sigset_t all;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_BLOCK, &all, NULL);
    while (!feed.must_end) {
        publish_next();
        (void)nanosleep(&gap, NULL);
    }
    return unused;
}

int __wrap_postbag_start(struct postbag *p)
{
    char *words = getenv("POSTBAG_TEST_VALUES");
    int err = __real_postbag_start(p);

    if (err != POSTBAG_OK || words == NULL || feed.engine != NULL)
        return err;
    feed.gap_us = strtol(words, &words, 10);
    feed.bytes = strtoul(words, &words, 10);
    feed.topic = words + 1;
    feed.retain = getenv("POSTBAG_TEST_RETAIN") != NULL;
    feed.engine = p;
    feed.must_end = 0;
    if (*words != ' ' || feed.bytes > POSTBAG_LIVE_MAX ||
        pthread_create(&feed.thread, NULL, publish_until_the_end, NULL) != 0)
        abort();
    return POSTBAG_OK;
}

int __wrap_postbag_stop(struct postbag *p, uint32_t grace_ms)
{
    const char *count = getenv("POSTBAG_TEST_LAST_VALUES");

    for (long n = count == NULL ? 0 : strtol(count, NULL, 10); n > 0; n--)
        publish_next();
    return __real_postbag_stop(p, grace_ms);
}

void __wrap_postbag_close(struct postbag *p)
{
    if (p != NULL && p == feed.engine) {
        feed.must_end = 1;
        (void)pthread_join(feed.thread, NULL);
        feed.engine = NULL;
    }
    __real_postbag_close(p);
}
