/* SPDX-License-Identifier: MIT */
/* The invariants for commands whose handler crashes. See invariants.h. */
#include <string.h>

#include "invariants.h"
#include "world.h"

#define CRASHED "the process ended"

enum { FAST = 0, DEFAULT_ATTEMPTS = 12 };

static int has_crash_limit(const struct world *w, const struct command *c)
{
    return c->consumer == FAST && w->p.config.max_attempts == 0;
}

/* Returns 1 if this attempt and the one before it are recorded as crashes. */
static int is_second_crash(const struct command *c, unsigned attempt)
{
    return attempt >= 2 && c->has_crashed[attempt] &&
           c->has_crashed[attempt - 1];
}

void C1_no_third_crash(struct world *w, int command, unsigned attempt)
{
    const struct command *c = &w->model.commands[command];

    if (attempt > MODEL_ATTEMPTS ||
        (has_crash_limit(w, c) && is_second_crash(c, attempt - 1)))
        violation(
            w, "C1_no_third_crash", "c%d gets attempt %u", command, attempt);
}

static void note_attempt(struct command *c, unsigned attempt, const char *error)
{
    int is_second = strstr(error, "twice in a row") != NULL;

    /* A storage error takes an attempt back, and the count starts afresh. */
    if (attempt != 0 && attempt == c->second_crash && !is_second)
        c->has_crashed[attempt - 1] = 0;
    c->has_crashed[attempt] = strstr(error, CRASHED) != NULL;
    c->second_crash = is_second ? attempt : 0;
}

void C1_dead_of_two_crashes(
    struct world *w, int command, unsigned attempts, const char *error)
{
    struct command *c = &w->model.commands[command];
    uint32_t most = w->p.config.max_attempts;

    if (c->is_done || attempts >= (most != 0 ? most : DEFAULT_ATTEMPTS))
        return;
    if (!c->is_dead) {
        note_attempt(c, attempts, error);
    } else if (strstr(error, CRASHED) != NULL) {
        count_event(w, DEAD_OF_CRASHES);
        if (!has_crash_limit(w, c) || !is_second_crash(c, attempts))
            violation(w, "C1_dead_of_two_crashes",
                "c%d is dead after %u attempts: %s", command, attempts, error);
    }
}
