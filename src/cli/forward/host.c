/* SPDX-License-Identifier: MIT */
/* See host.h. */
#include "forward/host.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/hash.h"
#include "common/journal.h"
#include "common/when.h"
#include "postbag/linux.h"

enum { TAKE_LEASE_MS = 5000, QUIET_MS = 600000 };

void host_init(struct host *h, const char *database)
{
    *h = (struct host){.port = postbag_linux_port(), .database = database};
    (void)pthread_mutex_init(&h->lock, NULL);
}

void host_destroy(struct host *h)
{
    (void)pthread_mutex_destroy(&h->lock);
}

static int has_lease(const struct host *h)
{
    return postbag_is_owner(h->engine) ||
           when_boot_ms() < h->assume_lease_until_ms;
}

void host_expect_restart(struct host *h)
{
    (void)pthread_mutex_lock(&h->lock);
    h->assume_lease_until_ms = has_lease(h) ? INT64_MAX : 0;
    (void)pthread_mutex_unlock(&h->lock);
}

void host_set_engine(struct host *h, struct postbag *engine)
{
    (void)pthread_mutex_lock(&h->lock);
    h->engine = engine;
    if (engine != NULL && h->assume_lease_until_ms == INT64_MAX)
        h->assume_lease_until_ms = when_boot_ms() + TAKE_LEASE_MS;
    h->unreported[POSTBAG_PROBLEM_forwards_blocked] = h->blocked;
    for (int id = 0; engine != NULL && id < HOST_PROBLEMS; id++) {
        if (h->unreported[id] != 0)
            postbag_problem_add(
                engine, (enum postbag_problem_id)id, h->unreported[id]);
        h->unreported[id] = 0;
    }
    (void)pthread_mutex_unlock(&h->lock);
}

int host_has_lease(struct host *h)
{
    (void)pthread_mutex_lock(&h->lock);
    int result = has_lease(h);
    (void)pthread_mutex_unlock(&h->lock);
    return result;
}

void host_reconnect(struct host *h)
{
    (void)pthread_mutex_lock(&h->lock);
    postbag_reconnect(h->engine);
    (void)pthread_mutex_unlock(&h->lock);
}

void host_count(struct host *h, enum postbag_problem_id id, int change)
{
    if (change == 0)
        return;
    (void)pthread_mutex_lock(&h->lock);
    if (id == POSTBAG_PROBLEM_forwards_blocked)
        h->blocked += change;
    if (h->engine != NULL)
        postbag_problem_add(h->engine, id, change);
    else
        h->unreported[id] += change;
    (void)pthread_mutex_unlock(&h->lock);
}

void host_set_blocked(struct host *h, int *is_blocked, int value)
{
    host_count(h, POSTBAG_PROBLEM_forwards_blocked, (value != 0) - *is_blocked);
    *is_blocked = value != 0;
}

void host_log(
    const struct host *h, int level, const char *who, const char *format, ...)
{
    char text[1024];
    va_list args;
    int len = snprintf(text, sizeof(text), "%.100s: ", who);

    va_start(args, format);
    (void)vsnprintf(text + len, sizeof(text) - (size_t)len, format, args);
    va_end(args);
    journal_say(level, h->database, text);
}

int throttle_allows(struct throttle *t, const char *cause)
{
    uint64_t hash = hash_text(HASH_START, cause);

    if (when_boot_ms() < t->until_ms && hash == t->cause)
        return 0;
    *t = (struct throttle){hash, when_boot_ms() + QUIET_MS};
    return 1;
}
