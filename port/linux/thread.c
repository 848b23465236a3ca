/* SPDX-License-Identifier: MIT */
/*
 * Starts and joins threads.
 *
 * A worker is a thread that runs the application's command handlers.  It gets
 * the stack size and priority of an application thread, but no real-time
 * policy.
 *
 * All other threads get a lower priority: SCHED_BATCH and a nice value.  If a
 * sandbox forbids that, they keep the priority that they inherited.
 *
 * SCHED_IDLE is never used, because such a thread may get no CPU time under
 * load.  If it held SQLite's write lock at that moment, it would block the
 * firmware.
 */
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "linux_port.h"
#include "signals.h"

#define STACK_BYTES ((size_t)256 * 1024)
/* The usual stack size on Linux (`ulimit -s`). */
#define USUAL_BYTES ((size_t)8 * 1024 * 1024)
#define GUARD_BYTES ((size_t)64 * 1024) /* a multiple of the page size */

struct postbag_thread {
    pthread_t id;
    void (*run)(void *arg);
    void *arg;
    int niceness;
    char name[16]; /* the kernel's limit, including the NUL */
    pid_t starter;
    sigset_t starter_mask;
    /* For a thread that runs handlers, the memory of its stack and guard pages.
     * NULL for other threads. */
    char *mapping;
    size_t mapping_bytes;
};

static int is_worker(const struct postbag_thread *t)
{
    return strcmp(t->name, POSTBAG_WORKER_THREAD) == 0;
}

static void set_policy(int policy)
{
    const struct sched_param none = {0};

    (void)pthread_setschedparam(pthread_self(), policy, &none);
}

static void *run_thread(void *arg)
{
    struct postbag_thread *t = arg;

    (void)pthread_setname_np(pthread_self(), t->name);
    if (is_worker(t)) {
        set_policy(SCHED_OTHER);
        postbag__linux_worker_signals(t->starter, &t->starter_mask);
    } else {
        /* On Linux, PRIO_PROCESS with id 0 affects only the calling thread. */
        (void)setpriority(PRIO_PROCESS, 0, t->niceness);
        set_policy(SCHED_BATCH);
    }
    t->run(t->arg);
    return NULL;
}

/* Returns the stack size for a thread that runs the application's handlers.
 * glibc's default follows `ulimit -s`, but musl's is only 128 KiB.  So with any C
 * library other than glibc, we read `ulimit -s` (RLIMIT_STACK) ourselves. */
static size_t default_stack_bytes(const pthread_attr_t *attr)
{
    size_t bytes = 0;

    (void)pthread_attr_getstacksize(attr, &bytes);
#ifndef __GLIBC__
    struct rlimit limit;
    if (getrlimit(RLIMIT_STACK, &limit) != 0 || limit.rlim_cur > USUAL_BYTES)
        limit.rlim_cur = USUAL_BYTES;
    if (limit.rlim_cur > bytes)
        bytes = (size_t)limit.rlim_cur / GUARD_BYTES * GUARD_BYTES;
#endif
    return bytes > STACK_BYTES ? bytes : STACK_BYTES;
}

/* Maps a stack of the default size for the thread.  If the application has called
 * mlockall(), only STACK_BYTES of the stack stay locked in RAM. */
static int map_stack(struct postbag_thread *t, pthread_attr_t *attr)
{
    size_t bytes = default_stack_bytes(attr);
    char *mapping = mmap(NULL, GUARD_BYTES + bytes, PROT_NONE,
        MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    /* After mlockall(), the mapping fails if RLIMIT_MEMLOCK is low.  Use a small
     * stack then. */
    if (mapping == MAP_FAILED)
        return pthread_attr_setstacksize(attr, STACK_BYTES);
    t->mapping = mapping;
    t->mapping_bytes = GUARD_BYTES + bytes;
    (void)munlock(mapping, t->mapping_bytes - STACK_BYTES);
    (void)madvise(mapping, t->mapping_bytes, MADV_NOHUGEPAGE);
    return mprotect(mapping + GUARD_BYTES, bytes, PROT_READ | PROT_WRITE) ||
           pthread_attr_setstack(attr, mapping + GUARD_BYTES, bytes);
}

static int create(struct postbag_thread *t)
{
    pthread_attr_t attr;

    if (pthread_attr_init(&attr) != 0)
        return POSTBAG_ENOMEM;
    int failed = is_worker(t) ? map_stack(t, &attr)
                              : pthread_attr_setstacksize(&attr, STACK_BYTES);
    if (!failed) {
        /* Block signals before creating the thread.  It inherits the signal mask,
         * so no signal can reach it even at its start. */
        postbag__linux_block_signals(&t->starter_mask);
        failed = pthread_create(&t->id, &attr, run_thread, t);
        (void)pthread_sigmask(SIG_SETMASK, &t->starter_mask, NULL);
    }
    (void)pthread_attr_destroy(&attr);
    return failed ? POSTBAG_EIO : POSTBAG_OK;
}

static void release(struct postbag_thread *t)
{
    if (t->mapping != NULL)
        (void)munmap(t->mapping, t->mapping_bytes);
    free(t);
}

int postbag__linux_thread_start(void *ctx, struct postbag_thread **out,
    const char *name, int niceness, void (*run)(void *arg), void *arg)
{
    struct postbag_thread *t = calloc(1, sizeof(*t));
    int err;

    (void)ctx;
    if (t == NULL)
        return POSTBAG_ENOMEM;
    t->run = run;
    t->arg = arg;
    t->niceness = niceness;
    t->starter = (pid_t)syscall(SYS_gettid);
    (void)snprintf(t->name, sizeof(t->name), "%s", name);
    err = create(t);
    if (err != POSTBAG_OK) {
        release(t);
        return err;
    }
    *out = t;
    return POSTBAG_OK;
}

void postbag__linux_thread_join(void *ctx, struct postbag_thread *t)
{
    (void)ctx;
    /* A thread cannot join itself.  This case arises if a command handler calls
     * exit(): a destructor may then stop the engine from the handler's own
     * thread. */
    if (pthread_equal(t->id, pthread_self()))
        return;
    (void)pthread_join(t->id, NULL);
    release(t);
}
