/* SPDX-License-Identifier: MIT */
/*
 * Implements the gate, a fair lock: threads get it in the order of their arrival.
 * Any thread may call these functions.
 *
 *     holder -> first waiter -> ... -> last waiter
 *
 * A thread that leaves hands the gate directly to the first waiter, even before
 * that waiter wakes up.  So if the leaving thread enters again at once, it goes to
 * the end of the queue.  The queue is empty whenever the gate is free.
 *
 * Each struct waiter is on the stack of its waiting thread.  So a leaving thread
 * must hold the mutex while it signals a waiter.  Without the mutex, the waiting
 * thread could return before the signal, and the struct would be gone.
 */
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <time.h>

#include "linux_port.h"

struct waiter {
    struct waiter *next;
    pthread_cond_t called;
    bool holds;
};

struct postbag_gate {
    pthread_mutex_t mutex;
    struct waiter *first;
    /* Points to the last waiter's `next`, or to `first` if nobody waits. */
    struct waiter **end;
    bool held;
};

int postbag__linux_gate_new(void *ctx, struct postbag_gate **out)
{
    struct postbag_gate *g = calloc(1, sizeof(*g));

    (void)ctx;
    if (g == NULL)
        return POSTBAG_ENOMEM;
    if (pthread_mutex_init(&g->mutex, NULL) != 0) {
        free(g);
        return POSTBAG_ENOMEM;
    }
    g->end = &g->first;
    *out = g;
    return POSTBAG_OK;
}

void postbag__linux_gate_free(void *ctx, struct postbag_gate *g)
{
    (void)ctx;
    if (g == NULL)
        return;
    (void)pthread_mutex_destroy(&g->mutex);
    free(g);
}

static void join_queue(struct postbag_gate *g, struct waiter *me)
{
    *g->end = me;
    g->end = &me->next;
}

static void leave_queue(struct postbag_gate *g, struct waiter *me)
{
    struct waiter **at = &g->first;

    while (*at != me)
        at = &(*at)->next;
    *at = me->next;
    if (g->end == &me->next)
        g->end = at;
}

/* Sleeps until the waiter `me` is signalled, or for at most left_us.  The caller
 * holds the mutex. */
static void sleep_for(
    struct postbag_gate *g, struct waiter *me, int64_t left_us)
{
    struct timespec at = {0};

    (void)clock_gettime(CLOCK_MONOTONIC, &at);
    /* Round up, because waking early would cause a second, tiny sleep. */
    left_us += at.tv_nsec / 1000 + 1;
    at.tv_sec += (time_t)(left_us / 1000000);
    at.tv_nsec = (long)(left_us % 1000000) * 1000;
    /* The result is not needed, because the caller checks for itself whether it now
     * has the gate, or has timed out. */
    (void)pthread_cond_timedwait(&me->called, &g->mutex, &at);
}

/* Queues the caller, and waits until a leaving thread hands over the gate.
 * Returns false if the deadline until_us passes first. */
static bool wait_turn(
    struct postbag_gate *g, struct waiter *me, int64_t until_us)
{
    join_queue(g, me);
    while (!me->holds) {
        int64_t left_us = postbag__linux_left_us(until_us);

        if (left_us == 0) {
            leave_queue(g, me);
            return false;
        }
        sleep_for(g, me, left_us);
    }
    return true;
}

static int make_condition(pthread_cond_t *cond)
{
    pthread_condattr_t attr;
    int failed = pthread_condattr_init(&attr);

    if (failed)
        return POSTBAG_ENOMEM;
    failed = pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    if (!failed)
        failed = pthread_cond_init(cond, &attr);
    (void)pthread_condattr_destroy(&attr);
    return failed ? POSTBAG_ENOMEM : POSTBAG_OK;
}

int postbag__linux_gate_enter(
    void *ctx, struct postbag_gate *g, int64_t until_us)
{
    struct waiter me = {0};
    int err = POSTBAG_OK;

    (void)ctx;
    (void)pthread_mutex_lock(&g->mutex);
    if (!g->held) {
        g->held = true;
    } else if ((err = make_condition(&me.called)) == POSTBAG_OK) {
        if (!wait_turn(g, &me, until_us))
            err = POSTBAG_EBUSY;
        (void)pthread_cond_destroy(&me.called);
    }
    (void)pthread_mutex_unlock(&g->mutex);
    return err;
}

void postbag__linux_gate_leave(void *ctx, struct postbag_gate *g)
{
    struct waiter *next;

    (void)ctx;
    (void)pthread_mutex_lock(&g->mutex);
    next = g->first;
    if (next == NULL) {
        g->held = false;
    } else {
        leave_queue(g, next);
        next->holds = true;
        (void)pthread_cond_signal(&next->called);
    }
    (void)pthread_mutex_unlock(&g->mutex);
}
