/* SPDX-License-Identifier: MIT */
/*
 * Looks up host names, so that Paho is given only addresses.  This is a
 * workaround for Paho 1.3.12 to 1.3.16, which holds its global mutex during a
 * lookup.  A lookup that hangs would stop every connection of the process
 * (Paho's issues 690, 915, 1016).
 *
 * getaddrinfo cannot be cancelled, so it runs on a detached thread.  Each
 * transport has at most one such thread.  A caller that no longer needs the
 * answer calls resolver_forget.  A second request for the same name shares the
 * lookup that is still running.
 *
 * The resolver's lock is held while a connection is started or ended, and while an
 * answer is delivered.  The answer's callback may start a connection.  The lock
 * ensures that this cannot happen after a disconnect.  Take this lock before any
 * other.
 *
 * The lookup thread may outlive its transport.  So the lock is in the resolver, and
 * the resolver is freed only when the thread and the transport have both ended.
 */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "workarounds.h"

struct resolver {
    pthread_mutex_t lock; /* guards what follows */
    unsigned owners;      /* references: the transport and the thread */
    unsigned is_asking;   /* a lookup thread is running */
    char host[HOST_BYTES];
    resolver_answer *answer; /* the callback, or NULL if cancelled */
    void *ctx;
};

struct resolver *postbag__paho_resolver_new(void)
{
    struct resolver *r = calloc(1, sizeof(*r));
    if (r == NULL)
        return NULL;
    /* with default attributes this does not fail on Linux */
    (void)pthread_mutex_init(&r->lock, NULL);
    r->owners = 1;
    return r;
}

void postbag__paho_resolver_lock(struct resolver *r)
{
    pthread_mutex_lock(&r->lock);
}

void postbag__paho_resolver_unlock(struct resolver *r)
{
    pthread_mutex_unlock(&r->lock);
}

/* Drops a reference, and frees the resolver if none remains.  Call with r->lock
 * held.  This function unlocks it. */
static void leave(struct resolver *r)
{
    unsigned owners = --r->owners;
    pthread_mutex_unlock(&r->lock);
    if (owners > 0)
        return;
    (void)pthread_mutex_destroy(&r->lock);
    free(r);
}

void postbag__paho_resolver_free(struct resolver *r)
{
    pthread_mutex_lock(&r->lock);
    leave(r);
}

/* ---- the thread ---------------------------------------------------------- */

static void describe_error(int error, int cause, char *out, size_t size)
{
    char number[24] = "";
    if (error == EAI_SYSTEM)
        (void)snprintf(number, sizeof(number), " (errno %d)", cause);
    (void)snprintf(out, size, "%s%s", gai_strerror(error), number);
}

static int query(const char *host, int family, struct addrinfo **list)
{
    const struct addrinfo hints = {
        .ai_family = family, .ai_socktype = SOCK_STREAM};
    return getaddrinfo(host, NULL, &hints, list);
}

/* The lookup thread.  It reads r->host without the lock, which is safe because the
 * host does not change while is_asking is set. */
static void *look_up(void *arg)
{
    struct resolver *r = arg;
    struct addrinfo *list = NULL;
    char why[TEXT_BYTES];
    int error = query(r->host, AF_UNSPEC, &list);
    describe_error(error, errno, why, sizeof(why));
#ifndef __GLIBC__
    /* Retry with IPv4 only.  musl discards a good A answer if the AAAA query
     * fails. */
    if (error != 0)
        error = query(r->host, AF_INET, &list);
#endif
    pthread_mutex_lock(&r->lock);
    r->is_asking = 0;
    if (r->answer != NULL)
        r->answer(r->ctx, error == 0 ? list : NULL, why);
    r->answer = NULL;
    leave(r);
    if (error == 0)
        freeaddrinfo(list);
    return NULL;
}

/* ---- lookups; call these with the lock held ------------------------------ */

const char *postbag__paho_resolver_busy(
    const struct resolver *r, const char *host)
{
    return r->is_asking && strcasecmp(r->host, host) != 0 ? r->host : NULL;
}

int postbag__paho_resolver_ask(
    struct resolver *r, const char *host, resolver_answer *answer, void *ctx)
{
    r->answer = answer;
    r->ctx = ctx;
    if (r->is_asking)
        return POSTBAG_OK;
    (void)snprintf(r->host, sizeof(r->host), "%s", host);
    pthread_t thread;
    int err =
        postbag__paho_thread_start(&thread, SMALL_STACK_BYTES, look_up, r);
    if (err != POSTBAG_OK) {
        r->answer = NULL;
        return err;
    }
    (void)pthread_detach(thread);
    r->is_asking = 1;
    r->owners++;
    return POSTBAG_OK;
}

void postbag__paho_resolver_forget(struct resolver *r)
{
    r->answer = NULL;
}
