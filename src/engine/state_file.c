/* SPDX-License-Identifier: MIT */
/* Implements state_file.h.  Its functions are called on the engine's thread. */
#include "engine/state_file.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/hex.h"
#include "base/meter.h"
#include "base/side_file.h"
#include "base/state_path.h"
#include "db/handle.h"

enum { EVERY_US = 1000 * 1000, TROUBLE_US = 60 * 1000 * 1000 };
enum { RATE_US = 10 * 1000 * 1000, HEARTBEAT_US = 10 * 1000 * 1000 };

int postbag__state_file_open(struct state_file *l,
    const struct postbag_port *port, const char *run_dir, const char *db_path,
    const char *dest)
{
    uint8_t boot[16];
    char full[DB_PATH_BYTES];
    int err = port->boot_id(port->ctx, boot);

    memset(l, 0, sizeof(*l));
    l->port = port;
    l->db_path = db_path;
    l->rate_milli = -1; /* not measured yet */
    l->is_off = strcmp(run_dir, "none") == 0;
    if (err != POSTBAG_OK || l->is_off)
        return err;
    (void)postbag__hex_encode(l->boot, boot, sizeof(boot));
    /* The file must not move if the firmware changes its directory. */
    run_dir = postbag__absolute_path(run_dir, full);
    return postbag__state_path(
        run_dir, db_path, dest, l->path, sizeof(l->path));
}

static void measure_rate(
    struct state_file *l, int64_t now_us, uint32_t delivered)
{
    int64_t span = now_us - l->rate_us;

    if (span < RATE_US)
        return;
    if (l->rate_us != 0)
        l->rate_milli = (int64_t)((uint64_t)(delivered - l->rate_from) * 1000u *
                                  1000000u / (uint64_t)span);
    l->rate_us = now_us;
    l->rate_from = delivered;
}

__attribute__((format(printf, 2, 3))) static void append(
    struct state_file *l, const char *format, ...)
{
    size_t len = strlen(l->file);
    va_list args;

    va_start(args, format);
    (void)vsnprintf(l->file + len, sizeof(l->last) - len, format, args);
    va_end(args);
}

static void append_histogram(
    struct state_file *l, const char *name, const struct postbag_histogram *h)
{
    append(l, "%s=%llu", name, (unsigned long long)h->sum_ms);
    for (int i = 0; i < POSTBAG_BUCKETS; i++)
        append(l, " %lu", (unsigned long)h->buckets[i]);
    append(l, "\n");
}

static const char *or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

/* FORMAT_AND_ARGS turns a list from state_file_keys.h into printf arguments.  The
 * *_FORMAT macros make the format string, and the *_ARG macros make the values. */
#define NUMBER_FORMAT(name) #name "=%lld\n"
#define TEXT_FORMAT(name, size) #name "=%s\n"
#define NUMBER_ARG(name) , (long long)f->name
#define FLAG_ARG(name) , (long long)(f->is_##name != 0)
#define TEXT_ARG(name, size) , or_empty(f->name)
#define FORMAT_AND_ARGS(LIST) \
    LIST(NUMBER_FORMAT, NUMBER_FORMAT, TEXT_FORMAT) \
    LIST(NUMBER_ARG, FLAG_ARG, TEXT_ARG)

/* Formats the facts into l->file.  The text has no timestamp, so it changes only
 * when the facts do.  The writer thread must be idle. */
static void describe(struct state_file *l, struct state_facts *f)
{
#define KEY(name, meaning) #name "\0"
#define OFFSET(name, meaning) offsetof(struct postbag_stats, name),
#define HISTOGRAM(name, meaning) append_histogram(l, #name, &f->stats.name);
    static const uint16_t offsets[] = {POSTBAG_STATS_MAP(OFFSET)};
    const char *name = POSTBAG_STATS_MAP(KEY);

    l->file[0] = '\0';
    append(l, "boot=%s\nrole=%s\n", l->boot, f->is_owner ? "owner" : "standby");
    append(l, FORMAT_AND_ARGS(STATE_FIRST_KEYS));
    for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
        const uint32_t *number = (void *)((char *)&f->stats + offsets[i]);

        append(l, "%s=%lu\n", name, (unsigned long)*number);
        name += strlen(name) + 1;
    }
    POSTBAG_HISTOGRAM_MAP(HISTOGRAM)
    name = postbag__problem_names;
    for (size_t id = 0; id < METER_PROBLEMS; id++) {
        const struct postbag_problem *p = id == METER_live_dropped
                                              ? &l->dropped
                                              : stats_problem(&f->stats, id);

        append(l, "%s=%lu %lu\n", name, (unsigned long)p->count,
            (unsigned long)p->last_s);
        name += strlen(name) + 1;
    }
    append(l, FORMAT_AND_ARGS(STATE_LAST_KEYS));
}

/* Writes the state file.  This function runs on the writer thread if there is one,
 * so that a hung file system does not stall the engine. */
static void write_file(struct state_file *l)
{
    const struct postbag_port *port = l->port;
    struct postbag_room room = {0};
    size_t len = strlen(l->file);

    if (!l->has_file && POSTBAG__PORT_HAS(port, make_directory))
        port->make_directory(port->ctx, l->path, l->db_path);
    if (!l->has_file)
        l->has_heartbeat =
            POSTBAG__PORT_HAS(port, room) &&
            port->room(port->ctx, l->path, &room) == POSTBAG_OK &&
            room.is_in_ram;
    if (l->has_heartbeat)
        (void)snprintf(l->file + len, sizeof(l->file) - len,
            "heartbeat_ms=%lu\n",
            (unsigned long)l->poll_ms + HEARTBEAT_US / 1000);
    l->fault.code = postbag__side_replace(
        l->port, l->db_path, l->path, l->file, strlen(l->file), &l->fault);
    l->has_file = l->fault.code == POSTBAG_OK;
}

static void run_writer(void *arg)
{
    struct state_file *l = arg;
    int must_end;

    do {
        (void)l->port->wait(l->port->ctx, l->wake, INT64_MAX);
        must_end = l->must_end;
        if (l->is_writing) {
            write_file(l);
            l->is_writing = 0;
        }
    } while (!must_end);
}

void postbag__state_file_start(struct state_file *l)
{
    const struct postbag_port *port = l->port;

    if (l->is_off || port->thread_start == NULL ||
        port->wake_new(port->ctx, &l->wake) != POSTBAG_OK)
        return;
    l->must_end = 0;
    if (port->thread_start(port->ctx, &l->writer, "postbag-live", 0, run_writer,
            l) == POSTBAG_OK)
        return;
    l->writer = NULL;
    port->wake_free(port->ctx, l->wake);
}

void postbag__state_file_stop(struct state_file *l)
{
    if (l->writer == NULL)
        return;
    l->must_end = 1;
    l->port->wake(l->port->ctx, l->wake);
    l->port->thread_join(l->port->ctx, l->writer);
    l->port->wake_free(l->port->ctx, l->wake);
    l->writer = NULL;
}

/* Logs a failure of the last write, and returns 1 if there was one. */
static int report_failure(
    struct state_file *l, const struct log *log, int64_t now_us)
{
    if (l->fault.code == POSTBAG_OK)
        return 0;
    postbag__log(log, POSTBAG_LOG_WARNING, l->fault.code,
        "the live state cannot be written to %s: %s", l->path,
        postbag__side_reason(&l->fault));
    l->fault.code = POSTBAG_OK;
    l->last[0] = '\0';
    l->next_us = now_us + TROUBLE_US;
    return 1;
}

void postbag__state_file_step(struct state_file *l, const struct log *log,
    int64_t now_us, struct state_facts *facts)
{
    if (l->is_off || now_us < l->next_us)
        return;
    if (l->is_writing) {
        l->next_us = now_us + EVERY_US;
        return;
    }
    if (report_failure(l, log, now_us))
        return;
    measure_rate(l, now_us, facts->stats.delivered);
    facts->rate_delivered_milli = l->rate_milli;
    describe(l, facts);
    /* Dropped live values must not wear the flash.  Unless the file is in RAM, their
     * count is written only along with another change. */
    if (l->dropped.count != facts->stats.live_dropped.count &&
        (l->has_heartbeat || strcmp(l->file, l->last) != 0)) {
        l->dropped = facts->stats.live_dropped;
        describe(l, facts);
    }
    if (strcmp(l->file, l->last) == 0 &&
        (!l->has_heartbeat || now_us < l->heartbeat_us))
        return;
    l->heartbeat_us = now_us + HEARTBEAT_US;
    memcpy(l->last, l->file, sizeof(l->last));
    (void)snprintf(l->file, sizeof(l->file),
        "mono_ms=%lld\n%sbytes_sent=%llu\nbytes_received=%llu\n",
        (long long)(now_us / 1000), l->last,
        (unsigned long long)facts->bytes_sent,
        (unsigned long long)facts->bytes_received);
    l->next_us = now_us + EVERY_US;
    if (l->writer != NULL) {
        l->is_writing = 1;
        l->port->wake(l->port->ctx, l->wake);
        return;
    }
    write_file(l);
    (void)report_failure(l, log, now_us);
}

void postbag__state_file_hurry(struct state_file *l)
{
    l->next_us = 0;
}

/* Returns l->next_us, the next time at which the relay's state is compared with the
 * state file.  The engine must run a step then, even if it is idle, so that a
 * change since the last comparison gets written. */
int64_t postbag__state_file_deadline(const struct state_file *l, int64_t now_us)
{
    return !l->is_off && l->next_us > now_us ? l->next_us : INT64_MAX;
}
