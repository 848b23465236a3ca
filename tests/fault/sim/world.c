/* SPDX-License-Identifier: MIT */
/* See world.h. */
#include "world.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "memdisk.h"

void trace_line(struct world *w, const char *format, ...)
{
    char line[512];
    va_list args;
    int len;

    va_start(args, format);
    len = vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    for (int i = 0; i < len && i < (int)sizeof(line) - 1; i++)
        w->hash = (w->hash ^ (uint8_t)line[i]) * UINT64_C(1099511628211);
    if (w->is_traced)
        (void)printf("%6" PRIu64 " %10.3f  %s\n", w->steps,
            (double)w->now_us / 1e6, line);
}

void violation(struct world *w, const char *rule, const char *format, ...)
{
    char what[300];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(what, sizeof(what), format, args);
    va_end(args);
    trace_line(w, "BROKEN %s: %s", rule, what);
    if (w->violation[0] == '\0')
        (void)snprintf(w->violation, sizeof(w->violation),
            "seed %" PRIu64 ", step %" PRIu64 ": %s: %s", w->seed, w->steps,
            rule, what);
}

int should_inject(struct world *w, enum sim_event fault)
{
    return !w->is_healed && rng_chance(&w->rng, w->p.rates[fault]);
}

void count_event(struct world *w, enum sim_event what)
{
    w->count[what]++;
}

const char *world_db(struct world *w)
{
    return memdisk_path(w->disk, "device.db");
}

int64_t world_wall_ms(void *ctx)
{
    const struct world *w = ctx;

    return w->now_us / 1000 + w->wall_offset_ms;
}

/* Reboots the device after a power cut, up to a minute later. Sometimes the wall
 * clock restarts in 1970, as on a device without a clock battery. */
void world_cut(struct world *w)
{
    w->is_cutting = 0;
    for (int i = 0; i < PROCESSES; i++)
        (void)process_reap(&w->processes[i]);
    observer_close(w);
    other_program_leave(w);
    w->needs_full_check = 1;
    w->now_us += rng_between(&w->rng, 1, 60000) * 1000;
    w->boot_us = w->now_us - rng_between(&w->rng, 1000, 20000) * 1000;
    w->boot++;
    w->disruptions++;
    if (rng_chance(&w->rng, 300))
        w->wall_offset_ms = -w->now_us / 1000 + 5000;
    trace_line(w, "boot %u", w->boot);
}
