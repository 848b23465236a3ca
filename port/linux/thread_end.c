/* SPDX-License-Identifier: MIT */
/* Notices the end of an application's thread, and defers its cancellation. */
#include <pthread.h>

#include "linux_port.h"

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t key;
static int has_key;
static _Thread_local void (*on_end)(void);

static void end_thread(void *value)
{
    (void)value;
    on_end();
}

static void create_key(void)
{
    has_key = pthread_key_create(&key, end_thread) == 0;
}

/* A thread may outlive the plugin that contains this code. */
__attribute__((destructor)) static void delete_key(void)
{
    if (has_key)
        (void)pthread_key_delete(key);
}

void postbag__linux_at_thread_exit(void *ctx, void (*run)(void))
{
    (void)ctx;
    on_end = run;
    if (pthread_once(&once, create_key) == 0 && has_key)
        (void)pthread_setspecific(key, &key);
}

int postbag__linux_defer_cancel(void *ctx, int is_deferred)
{
    int old = PTHREAD_CANCEL_ENABLE;

    (void)ctx;
    (void)pthread_setcancelstate(
        is_deferred ? PTHREAD_CANCEL_DISABLE : PTHREAD_CANCEL_ENABLE, &old);
    return old == PTHREAD_CANCEL_DISABLE;
}

void postbag__linux_test_cancel(void *ctx, void (*undo)(void *arg), void *arg)
{
    (void)ctx;
    pthread_cleanup_push(undo, arg);
    pthread_testcancel();
    pthread_cleanup_pop(0);
}
