/* SPDX-License-Identifier: MIT */
/*
 * Workaround for Paho 1.3.12 to 1.3.16: a write to a dead socket raises SIGPIPE,
 * which can end the process that hosts us (issues 1346, 1386).
 *
 * Paho writes without MSG_NOSIGNAL.  It sets SIGPIPE to be ignored whenever it creates
 * a handle while it has no other.  The application may undo that at any time, and
 * Postbag never changes the signal's disposition.
 *
 * Instead we block SIGPIPE on the threads that write:
 * - Paho's threads inherit a signal mask that blocks it (threads.c).
 * - Our own thread blocks it while destroying a Paho handle, because that writes a
 *   DISCONNECT.  A blocked SIGPIPE stays pending on the thread that wrote.  So we
 *   consume it before we restore the thread's signal mask.
 */
#include <errno.h>
#include <time.h>

#include "workarounds.h"

void postbag__paho_sigpipe_block(struct sigpipe *s)
{
    sigset_t pipe;
    sigset_t pending;
    (void)sigemptyset(&pipe);
    (void)sigaddset(&pipe, SIGPIPE);
    (void)sigpending(&pending);
    s->was_pending = sigismember(&pending, SIGPIPE) == 1;
    (void)pthread_sigmask(SIG_BLOCK, &pipe, &s->before);
}

void postbag__paho_sigpipe_restore(const struct sigpipe *s)
{
    const struct timespec now = {0};
    sigset_t pipe;
    (void)sigemptyset(&pipe);
    (void)sigaddset(&pipe, SIGPIPE);
    while (!s->was_pending && sigtimedwait(&pipe, NULL, &now) < 0 &&
           errno == EINTR)
        continue;
    (void)pthread_sigmask(SIG_SETMASK, &s->before, NULL);
}
