/* SPDX-License-Identifier: MIT */
/*
 * Sets the signal masks of Postbag's threads.
 *
 * Our threads normally block all signals, because signals belong to the
 * application.  But a child process inherits the signal mask.  A program that a
 * command handler starts with system() or posix_spawn() would then run with all
 * signals blocked.
 *
 * So while a handler runs, its thread blocks only the signals that the application
 * blocks.  The other signals still reach the application, because Linux delivers a
 * signal to the main thread unless that thread blocks it.
 *
 * The application can change its mask at any time, so the mask is read before each
 * handler runs.  It is read from /proc, the only place that shows another thread's
 * mask.  Without /proc, all signals stay blocked.
 */
#include "signals.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "linux_port.h"

enum {
    START_WAIT_MS = 100,
    SETTLE_WAIT_MS = 20,
    /* A signal that only the C library blocks.  It does so briefly, while it starts
     * a thread or process.  So a mask that contains this signal is only
     * temporary. */
    LIBC_SIGNAL = 33
};

static _Thread_local struct {
    /* The thread that started this one, or 0 if this thread runs no handlers. */
    pid_t starter;
    /* Signals that always stay blocked.  These are the ones that `starter` blocked
     * when it started this thread, and any that we have seen the application wait
     * for in sigwait(). */
    sigset_t reserved;
    /* The signals to block while a command handler runs. */
    sigset_t mask;
} worker;

/* Sets this thread's signal mask, but leaves SIGSEGV and the other crash
 * signals unblocked.  If they were blocked, a crash would bypass the
 * application's signal handler. */
static void set_mask(sigset_t mask, sigset_t *before)
{
    static const int faults[] = {
        SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT};

    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++)
        (void)sigdelset(&mask, faults[i]);
    (void)pthread_sigmask(SIG_SETMASK, &mask, before);
}

void postbag__linux_block_signals(sigset_t *before)
{
    sigset_t all;

    (void)sigfillset(&all);
    set_mask(all, before);
}

/* Sleeps for 1 ms and returns 1, unless limit_ms have passed since begun_us. */
static int sleep_within(int64_t begun_us, int64_t limit_ms)
{
    if (postbag__linux_mono_us(NULL) - begun_us >= limit_ms * 1000)
        return 0;
    (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    return 1;
}

/* Reads a thread's file in /proc.  Bytes that cannot be read are zero. */
static void read_proc(
    pid_t thread, const char *file, off_t at, void *out, size_t size)
{
    char path[48];

    memset(out, 0, size);
    (void)snprintf(path, sizeof(path), "/proc/self/task/%d/%s", thread, file);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    (void)!pread(fd, out, size, at);
    (void)close(fd);
}

/* Keeps us from receiving signals that the application's `thread` waits for in
 * sigwait().  Those signals are added to worker.reserved, so they stay blocked even
 * while a command handler runs.
 *
 * The thread's mask in /proc does not help here, because it shows the awaited
 * signals as unblocked.  So we read them from the first argument of the thread's
 * current system call. */
static void reserve_awaited(pid_t thread)
{
    char text[48] = "";
    char *argument;
    sigset_t awaited;

    read_proc(thread, "syscall", 0, text, sizeof(text) - 1);
    switch (strtol(text, &argument, 10)) {
#ifdef SYS_rt_sigtimedwait
    case SYS_rt_sigtimedwait:
#endif
#ifdef SYS_rt_sigtimedwait_time64
    case SYS_rt_sigtimedwait_time64:
#endif
        read_proc(thread, "mem", (off_t)strtoul(argument, NULL, 16), &awaited,
            sizeof(awaited));
        (void)sigorset(&worker.reserved, &worker.reserved, &awaited);
        break;
    default:
        break;
    }
}

enum thread_state { UNKNOWN, SPAWNING, BUSY, ASLEEP };

/* Adds the signals that `thread` blocks to *mask, and returns the thread's
 * state. */
static enum thread_state add_blocked(pid_t thread, sigset_t *mask)
{
    static const char key[] = "\nSigBlk:\t";
    char status[4096] = "";
    int is_spawning = 0;

    read_proc(thread, "status", 0, status, sizeof(status) - 1);
    const char *hex = strstr(status, key);
    if (hex == NULL)
        return UNKNOWN;
    hex += strlen(key);
    int bits = 4 * (int)strcspn(hex, "\n");
    for (int number = 1; number <= bits; number++) {
        char c = hex[(bits - number) / 4];

        if ((c <= '9' ? c - '0' : c - 'a' + 10) >> (number - 1) % 4 & 1) {
            (void)sigaddset(mask, number);
            is_spawning |= number == LIBC_SIGNAL;
        }
    }
    reserve_awaited(thread);
    if (is_spawning)
        return SPAWNING;
    return strstr(status, "\nState:\tS") != NULL ? ASLEEP : BUSY;
}

/* Sets worker.mask from the signals that the application currently blocks.  While
 * the application starts a thread or process, its mask is only temporary.  In that
 * case, returns 0 and leaves worker.mask unchanged. */
static int update_mask(void)
{
    pid_t main_thread = getpid();
    sigset_t mask = worker.reserved;
    enum thread_state state = add_blocked(main_thread, &mask);

    if (state == UNKNOWN)
        return 1;
    if (state == SPAWNING ||
        (worker.starter != main_thread &&
            add_blocked(worker.starter, &mask) == SPAWNING))
        return 0;
    (void)sigorset(&worker.mask, &mask, &worker.reserved);
    return 1;
}

/* Adds all pending signals to worker.mask.  If they were unblocked, this thread
 * would receive a signal that is meant for another thread.  Returns 1 if the mask
 * has changed. */
static int keep_pending_blocked(void)
{
    sigset_t pending;
    int found = 0;

    (void)sigpending(&pending);
    for (int number = 1; number < NSIG; number++)
        if (sigismember(&pending, number) == 1 &&
            sigismember(&worker.mask, number) == 0)
            found |= sigaddset(&worker.mask, number) == 0;
    return found;
}

/* Discards a pending SIGPIPE or SIGXFSZ, which would otherwise arrive when signals
 * are unblocked.  A failed write raises these signals, whether in Postbag or in the
 * log callback. */
static void discard_write_signals(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGPIPE);
    (void)sigaddset(&set, SIGXFSZ);
    while (sigtimedwait(&set, NULL, &(struct timespec){0}) > 0)
        continue;
}

void postbag__linux_worker_signals(pid_t starter, const sigset_t *inherited)
{
    worker.starter = starter;
    worker.reserved = *inherited;
    (void)sigfillset(&worker.mask);
    /* Give the application time to block its signals, because command handlers run
     * with a copy of its mask.  A command may already be waiting in the inbox.  Its
     * handler would run at once, and copy a mask that is still incomplete.
     *
     * So wait until the thread `starter` sleeps, which suggests that it has reached
     * its main loop. */
    int64_t begun_us = postbag__linux_mono_us(NULL);
    do {
        enum thread_state state = add_blocked(starter, &worker.mask);

        if (state == ASLEEP || state == UNKNOWN)
            break;
    } while (sleep_within(begun_us, START_WAIT_MS));
}

void postbag__linux_in_handler(void *ctx, int is_inside)
{
    (void)ctx;
    if (worker.starter == 0)
        return;
    if (!is_inside) {
        postbag__linux_block_signals(NULL);
        return;
    }
    discard_write_signals();
    int64_t begun_us = postbag__linux_mono_us(NULL);
    while ((!update_mask() || keep_pending_blocked()) &&
           sleep_within(begun_us, SETTLE_WAIT_MS))
        continue;
    set_mask(worker.mask, NULL);
}
