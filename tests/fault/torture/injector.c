/* SPDX-License-Identifier: MIT */
/* See injector.h. */
#include "injector.h"

#include <stddef.h>
#include <string.h>

static struct {
    const struct fault_spec *fault_spec; /* the fault to inject, or NULL */
    struct fault_trigger when;
    uint64_t call_count, failure_count;
} injector;

enum { GROUPS = FAULT_STATEMENT + 1, CALLS_OF_A_GROUP = 32 };

static unsigned char recorded[GROUPS][CALLS_OF_A_GROUP];
static int is_recording;
static const struct injector_hooks *hooks;

void injector_set_hooks(const struct injector_hooks *them)
{
    hooks = them;
}

void injector_record(void)
{
    memset(recorded, 0, sizeof(recorded));
    is_recording = 1;
}

int injector_has_recorded(const struct fault_spec *fault_spec)
{
    return hooks != NULL || recorded[fault_spec->group][fault_spec->call];
}

void injector_arm(
    const struct fault_spec *fault_spec, const struct fault_trigger *when)
{
    injector.fault_spec = fault_spec;
    injector.when = *when;
    injector.call_count = 0;
    injector.failure_count = 0;
    if (hooks != NULL)
        hooks->arm(fault_spec, when);
}

uint64_t injector_failure_count(void)
{
    if (hooks != NULL && injector.fault_spec != NULL)
        injector.failure_count = hooks->failure_count();
    return injector.failure_count;
}

uint64_t injector_disarm(void)
{
    uint64_t failure_count = injector_failure_count();

    if (hooks != NULL && injector.fault_spec != NULL)
        hooks->disarm();
    injector.fault_spec = NULL;
    is_recording = 0;
    return failure_count;
}

uint64_t injector_call_count(void)
{
    return injector.call_count;
}

const struct fault_spec *injector_fault(void)
{
    return injector.fault_spec;
}

/* Returns a random number from 0 to 999 (xorshift64*). */
static unsigned rng(uint64_t *seed)
{
    *seed ^= *seed >> 12;
    *seed ^= *seed << 25;
    *seed ^= *seed >> 27;
    return (unsigned)(*seed * 2685821657736338717u >> 40) % 1000;
}

static int should_fail(void)
{
    if (injector.when.nth == 0)
        return rng(&injector.when.seed) < injector.when.per_mille;
    return injector.call_count == injector.when.nth ||
           (injector.when.for_good && injector.call_count > injector.when.nth);
}

int injector_check(enum fault_group group, int call)
{
    if (is_recording)
        recorded[group][call] = 1;
    if (injector.fault_spec == NULL || injector.fault_spec->group != group ||
        injector.fault_spec->call != call)
        return 0;
    injector.call_count++;
    if (!should_fail())
        return 0;
    injector.failure_count++;
    return injector.fault_spec->code;
}
