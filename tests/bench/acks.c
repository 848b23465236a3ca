/* SPDX-License-Identifier: MIT */
/* Counts PUBACKs in shared memory, so that all threads and child processes of a
 * benchmark can wait for them. */
#include <limits.h>
#include <pthread.h>
#include <time.h>

#include "work.h"

enum { PATIENCE_S = 60 };

static struct {
    pthread_mutex_t lock;
    pthread_cond_t reached;
    long count;
    /* Waiters are woken only when `count` reaches this value, because waking them
     * at each PUBACK would distort the measurement. */
    long wanted;
    int64_t last_ns, longest_ns;
} * acks;

void acks_open(void)
{
    pthread_mutexattr_t lock;
    pthread_condattr_t cond;

    acks = shared_memory(sizeof(*acks));
    must(pthread_mutexattr_init(&lock) || pthread_condattr_init(&cond) ||
             pthread_mutexattr_setpshared(&lock, PTHREAD_PROCESS_SHARED) ||
             pthread_condattr_setpshared(&cond, PTHREAD_PROCESS_SHARED) ||
             pthread_mutex_init(&acks->lock, &lock) ||
             pthread_cond_init(&acks->reached, &cond),
        "lock");
    acks->wanted = LONG_MAX;
}

static void note_gap(int64_t now)
{
    if (now - acks->last_ns > acks->longest_ns)
        acks->longest_ns = now - acks->last_ns;
    acks->last_ns = now;
}

void acks_note(void)
{
    pthread_mutex_lock(&acks->lock);
    note_gap(now_ns());
    if (++acks->count >= acks->wanted) {
        acks->wanted = LONG_MAX;
        pthread_cond_broadcast(&acks->reached);
    }
    pthread_mutex_unlock(&acks->lock);
}

long acks_count(void)
{
    long count;

    pthread_mutex_lock(&acks->lock);
    count = acks->count;
    pthread_mutex_unlock(&acks->lock);
    return count;
}

int64_t acks_wait(long count)
{
    int64_t last_ns;

    pthread_mutex_lock(&acks->lock);
    while (acks->count < count) {
        struct timespec until = {.tv_sec = time(NULL) + PATIENCE_S};
        long before = acks->count;

        if (count < acks->wanted)
            acks->wanted = count;
        if (pthread_cond_timedwait(&acks->reached, &acks->lock, &until) != 0)
            must(acks->count == before, "no PUBACK for a minute");
    }
    last_ns = acks->last_ns;
    pthread_mutex_unlock(&acks->lock);
    return last_ns;
}

int64_t acks_longest_gap_ns(void)
{
    int64_t longest_ns;

    pthread_mutex_lock(&acks->lock);
    note_gap(now_ns());
    longest_ns = acks->longest_ns;
    acks->longest_ns = 0;
    pthread_mutex_unlock(&acks->lock);
    return longest_ns;
}
