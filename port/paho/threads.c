/* SPDX-License-Identifier: MIT */
/*
 * Starts threads, both ours and Paho's.
 *
 * MQTTAsync_connect starts Paho's two threads, which inherit the caller's priority
 * and signal mask.  Those threads also serve the application's own Paho clients, so
 * they must not inherit from the engine's thread.  A helper thread, the launcher,
 * therefore calls MQTTAsync_connect for the engine.
 *
 * The launcher is created by the thread that calls postbag_start, and lives as long
 * as any engine runs.  If the engine's thread created the launcher, the launcher
 * could inherit a low priority.  Raising that priority would need privileges.
 *
 * If no engine runs, each connect starts a launcher of its own.
 */
#include <errno.h>
#include <semaphore.h>
#include <signal.h>
#include <unistd.h>

#include "paho_transport.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards launcher */
static struct {
    /* The process in which the launcher thread runs, or 0 if it does not run. */
    _Atomic pid_t process;
    unsigned users;
    pthread_t thread;
    sem_t asked, answered;
    MQTTAsync handle; /* the handle to connect, or NULL to end the thread */
    const MQTTAsync_connectOptions *options;
    int result;
} launcher;

int postbag__paho_thread_start(
    pthread_t *out, size_t stack_bytes, void *(*run)(void *), void *arg)
{
    static const int faults[] = {
        SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT};
    pthread_attr_t attributes;
    sigset_t mask;
    sigset_t before;
    if (pthread_attr_init(&attributes) != 0)
        return POSTBAG_ENOMEM;
    (void)pthread_attr_setstacksize(&attributes, stack_bytes);
    (void)sigfillset(&mask);
    for (size_t i = 0; i < sizeof(faults) / sizeof(faults[0]); i++)
        (void)sigdelset(&mask, faults[i]);
    (void)pthread_sigmask(SIG_SETMASK, &mask, &before);
    int error = pthread_create(out, &attributes, run, arg);
    /* EINVAL means that the program's thread-local data does not fit the small
     * stack.  Try again with the default size. */
    if (error == EINVAL)
        error = pthread_create(out, NULL, run, arg);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    (void)pthread_attr_destroy(&attributes);
    if (error != 0)
        return POSTBAG_ENOMEM;
    (void)pthread_setschedparam(*out, SCHED_OTHER, &(struct sched_param){0});
    return POSTBAG_OK;
}

static void await(sem_t *semaphore)
{
    while (sem_wait(semaphore) != 0)
        continue;
}

static void *serve(void *arg)
{
    (void)pthread_setname_np(pthread_self(), "paho-launcher");
    for (;;) {
        await(&launcher.asked);
        if (launcher.handle == NULL)
            return arg;
        launcher.result = MQTTAsync_connect(launcher.handle, launcher.options);
        (void)sem_post(&launcher.answered);
    }
}

/* Adds a user of the launcher thread, and starts the thread if necessary.  Returns
 * 1 if the thread is running.  Call release() afterwards, even after a failure. */
static unsigned acquire(void)
{
    launcher.users++;
    if (launcher.process == getpid())
        return 1;
    (void)sem_init(&launcher.asked, 0, 0);
    (void)sem_init(&launcher.answered, 0, 0);
    if (postbag__paho_thread_start(
            &launcher.thread, SMALL_STACK_BYTES, serve, NULL) != POSTBAG_OK)
        return 0;
    launcher.process = getpid();
    return 1;
}

static void release(void)
{
    if (--launcher.users > 0 || launcher.process != getpid())
        return;
    launcher.handle = NULL;
    (void)sem_post(&launcher.asked);
    (void)pthread_join(launcher.thread, NULL);
    launcher.process = 0;
}

int postbag__paho_is_forked(void)
{
    pid_t process = launcher.process;

    return process != 0 && process != getpid();
}

void postbag__paho_engine_runs(struct postbag_transport *base, unsigned is_on)
{
    (void)base;
    pthread_mutex_lock(&lock);
    if (is_on)
        (void)acquire();
    else
        release();
    pthread_mutex_unlock(&lock);
}

int postbag__paho_launch(MQTTAsync handle, const MQTTAsync_connectOptions *o)
{
    int result = PAHO_NO_MEMORY;
    pthread_mutex_lock(&lock);
    if (acquire()) {
        launcher.handle = handle;
        launcher.options = o;
        (void)sem_post(&launcher.asked);
        await(&launcher.answered);
        result = launcher.result;
    }
    release();
    pthread_mutex_unlock(&lock);
    return result;
}
