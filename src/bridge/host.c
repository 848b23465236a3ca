/* SPDX-License-Identifier: MIT */
/* Lets the forwarding code use the engine and logging, from any thread. */
#include "bridge/host.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/hash.h"

enum { TAKE_LEASE_MS = 5000, QUIET_US = 600000000 };

static int has_lease(const struct host *h)
{
    return postbag_is_owner(h->engine) || host_ms(h) < h->assume_lease_until_ms;
}

void host_expect_restart(struct host *h)
{
    lock_take(&h->lock);
    h->assume_lease_until_ms = has_lease(h) ? INT64_MAX : 0;
    lock_give(&h->lock);
}

void host_set_engine(struct host *h, struct postbag *engine)
{
    lock_take(&h->lock);
    h->engine = engine;
    if (engine != NULL && h->assume_lease_until_ms == INT64_MAX)
        h->assume_lease_until_ms = host_ms(h) + TAKE_LEASE_MS;
    h->unreported[POSTBAG_PROBLEM_forwards_blocked] = h->blocked;
    for (int id = 0; engine != NULL && id < METER_PROBLEMS; id++) {
        if (h->unreported[id] != 0)
            postbag_problem_add(
                engine, (enum postbag_problem_id)id, h->unreported[id]);
        h->unreported[id] = 0;
    }
    lock_give(&h->lock);
}

int host_has_lease(struct host *h)
{
    lock_take(&h->lock);
    int result = has_lease(h);
    lock_give(&h->lock);
    return result;
}

void host_wake(struct host *h)
{
    lock_take(&h->lock);
    postbag_wake(h->engine);
    lock_give(&h->lock);
}

void host_count(struct host *h, enum postbag_problem_id id, int change)
{
    if (change == 0)
        return;
    lock_take(&h->lock);
    if (id == POSTBAG_PROBLEM_forwards_blocked)
        h->blocked += change;
    if (h->engine != NULL)
        postbag_problem_add(h->engine, id, change);
    else
        h->unreported[id] += change;
    lock_give(&h->lock);
}

void host_set_blocked(struct host *h, int *is_blocked, int value)
{
    host_count(h, POSTBAG_PROBLEM_forwards_blocked, (value != 0) - *is_blocked);
    *is_blocked = value != 0;
}

void host_log(const struct host *h, int level, const char *log_name,
    const char *format, ...)
{
    char text[1024];
    va_list args;
    int len = snprintf(text, sizeof(text), "%.100s: ", log_name);

    va_start(args, format);
    (void)vsnprintf(text + len, sizeof(text) - (size_t)len, format, args);
    va_end(args);
    /* Write the line directly, because postbag__log would truncate a long list of
     * topic filters. */
    h->log.write(
        h->log.ctx, &(struct postbag_log_line){.level = level, .text = text});
}

int throttle_allows(const struct host *h, struct throttle *t, const char *cause)
{
    uint64_t hash = hash_text(HASH_START, cause);

    if (hash != t->cause)
        *t = (struct throttle){.cause = hash};
    return postbag__log_allow(&t->limit, host_us(h), QUIET_US);
}
