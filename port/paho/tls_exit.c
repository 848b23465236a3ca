/* SPDX-License-Identifier: MIT */
/*
 * Keeps connections from using OpenSSL after its cleanup at process exit.
 *
 * OpenSSL 3 frees its state in an exit handler.  Our threads may still be using
 * OpenSSL then.  For example, the destructor of a C++ global may stop the engine
 * only after that handler has run.
 *
 * If we are the first in the process to use OpenSSL, we turn its exit handler off.
 * Otherwise we cannot, so we end our connections in two steps:
 * - Our own exit handler runs before OpenSSL's.  It ends all attempts to connect
 *   with TLS, and forbids new ones.  Paho would crash if it started a handshake
 *   during or after the cleanup.
 * - Established connections end only when OpenSSL's cleanup begins.  Until then,
 *   another exit handler can still deliver messages and disconnect cleanly.
 *
 * exit() may be called from a callback that holds our locks or Paho's.  Ending a
 * connection on that thread could deadlock.  So each connection is ended on a new
 * thread, and we wait at most WAIT_S seconds for those threads.
 */
#include <openssl/crypto.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "workarounds/workarounds.h"

#define WAIT_S 5

static _Atomic enum exit_phase phase;
/* The process that last tried to connect.  A forked child compares this with
 * its own pid, so that its exit does not end the parent's connections. */
static _Atomic pid_t process;
static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* All transports, so that they can be ended at exit.  They are linked by
 * at_exit.next. */
static struct paho *transports;

enum exit_phase postbag__paho_exit_phase(void)
{
    return phase;
}

void postbag__paho_exit_note_attempt(struct paho *t)
{
    process = t->at_exit.process = getpid();
}

#if OPENSSL_VERSION_MAJOR == 3
static void enter(enum exit_phase next)
{
    struct timespec deadline;
    /* The phase may only advance.  Normally EXIT_BEGUN comes before
     * EXIT_NO_OPENSSL.  But if the application calls OPENSSL_cleanup before it
     * exits, EXIT_BEGUN comes second and must be ignored. */
    if (phase >= next)
        return;
    phase = next;
    if (process != getpid())
        return;
    (void)clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += WAIT_S;
    pthread_mutex_lock(&lock);
    for (struct paho *t = transports; t != NULL; t = t->at_exit.next) {
        struct at_exit *e = &t->at_exit;
        if (e->process == process && !e->has_thread)
            e->has_thread = postbag__paho_thread_start(&e->thread,
                                SMALL_STACK_BYTES, e->leave, t) == POSTBAG_OK;
    }
    for (struct paho *t = transports; t != NULL; t = t->at_exit.next) {
        struct at_exit *e = &t->at_exit;
        if (e->has_thread &&
            pthread_timedjoin_np(e->thread, NULL, &deadline) == 0)
            e->has_thread = 0;
    }
    pthread_mutex_unlock(&lock);
}

static void before_cleanup(void)
{
    enter(EXIT_BEGUN);
}

static void on_cleanup(void)
{
    enter(EXIT_NO_OPENSSL);
}

/* Returns 1 if nothing in the process has used OpenSSL yet.  OpenSSL accepts a new
 * allocator only before its first allocation, so the test is to try to set one. */
static unsigned is_openssl_unused(void)
{
    CRYPTO_malloc_fn allocate = NULL;
    CRYPTO_get_mem_functions(&allocate, NULL, NULL);
    return allocate == CRYPTO_malloc &&
           CRYPTO_set_mem_functions(NULL, NULL, NULL) == 1;
}
#endif

static void install(void)
{
#if OPENSSL_VERSION_MAJOR == 3
    unsigned is_first = is_openssl_unused();
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
    (void)OPENSSL_atexit(on_cleanup);
    if (!is_first)
        (void)atexit(before_cleanup);
#endif
}

void postbag__paho_exit_prepare(void)
{
    (void)pthread_once(&once, install);
}

void postbag__paho_exit_watch(struct paho *t, void *(*leave)(void *transport))
{
    postbag__paho_exit_prepare();
    pthread_mutex_lock(&lock);
    t->at_exit.leave = leave;
    t->at_exit.next = transports;
    transports = t;
    pthread_mutex_unlock(&lock);
}

void postbag__paho_exit_forget(struct paho *t)
{
    pthread_mutex_lock(&lock);
    struct paho **at = &transports;
    while (*at != t)
        at = &(*at)->at_exit.next;
    *at = t->at_exit.next;
    pthread_mutex_unlock(&lock);
    if (t->at_exit.has_thread)
        (void)pthread_join(t->at_exit.thread, NULL);
}
