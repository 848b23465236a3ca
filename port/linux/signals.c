/* SPDX-License-Identifier: MIT */
/*
 * Our threads block signals, which belong to the application.  But a child of
 * system() or posix_spawn() inherits the mask, so a command handler must not
 * run with all signals blocked.
 *
 * Linux gives a signal to the main thread unless that blocks it.  So a handler
 * needs to block only the signals that the application blocks.  The application
 * may block more at any time, and only /proc shows the mask of another thread.
 * Without /proc, signals stay blocked.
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
    LIBC_SIGNAL = 33 /* only the C library blocks it, with all others */
};

static _Thread_local struct {
    pid_t starter;     /* 0: this thread is no worker */
    sigset_t reserved; /* inherited, or ever seen in a sigwait() */
    sigset_t mask;     /* for handlers */
} worker;

/* With one of these blocked, a fault bypasses the application's handler. */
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

static void sleep_1_ms(void)
{
    (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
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

/* During sigwait(), the kernel shows the awaited signals as not blocked.  They
   are the first argument of the system call. */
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

/* Add the signals that a thread blocks. */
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

/* Returns 0 if a thread is spawning, since its mask is then only temporary. */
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

/* Keeps pending signals blocked, because this thread would otherwise receive
 * one that is meant for another.  Returns 1 if it has added any to the mask. */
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

/* A failed write of ours or of the log callback leaves these pending. */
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
    /* A stored command is due at once.  Let the starter reach its main loop
       first, since it may block signals on the way. */
    for (int ms = 0; ms < START_WAIT_MS; ms++) {
        enum thread_state state = add_blocked(starter, &worker.mask);

        if (state == ASLEEP || state == UNKNOWN)
            break;
        sleep_1_ms();
    }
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
    for (int ms = 0; ms < SETTLE_WAIT_MS; ms++) {
        if (update_mask() && !keep_pending_blocked())
            break;
        sleep_1_ms();
    }
    set_mask(worker.mask, NULL);
}
