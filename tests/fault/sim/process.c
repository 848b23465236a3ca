/* SPDX-License-Identifier: MIT */
/* Starts, runs and ends the simulated processes. See process.h. */
#include "process.h"

#include <sqlite3.h>
#include <string.h>

#include "memdisk.h"
#include "postbag/admin.h"
#include "postbag/inbox.h"
#include "values.h"
#include "world.h"

/* ---- switching between processes ---- */

static void plan_death(struct world *w, struct process *p);

struct process *process_enter(struct process *p)
{
    struct world *w = p->world;
    struct process *before = w->running;

    w->running = p;
    p->depth++;
    memdisk_process(w->disk, p->number);
    if (w->depth++ == 0)
        plan_death(w, p);
    return before;
}

void process_leave(struct world *w, struct process *before)
{
    w->running->depth--;
    w->running = before;
    if (before != NULL)
        memdisk_process(w->disk, before->number);
    if (--w->depth > 0)
        return;
    memdisk_die_at(w->disk, -1, MEMDISK_ANY, 0, NULL, NULL);
    memdisk_fail(w->disk, MEMDISK_ANY, 0, 0, 0, 0);
    if (w->is_cutting)
        world_cut(w);
}

/* ---- crashes ---- */

/* Counts the crash of process p against each message whose latest PUBACK went to
 * p. The process may have crashed before it saved that PUBACK. The next relay
 * would then blame the message for the crash, and the model must allow for
 * that. */
static void forget_answers(const struct process *p)
{
    struct model *model = &p->world->model;

    for (int i = 0; i < model->message_count; i++)
        if (model->messages[i].answered_to == p->number)
            model->messages[i].deaths++;
}

static void note_death(struct process *p, const char *where)
{
    forget_answers(p);
    trace_line(p->world, "p%d dies %s", p->index, where);
    p->is_dying = 1;
    p->world->disruptions++;
    port_forget(p);
}

void process_kill(struct process *p, const char *where)
{
    memdisk_kill(p->world->disk, p->number);
    note_death(p, where);
    (void)process_reap(p);
}

static void died_in_call(void *ctx)
{
    struct process *p = ctx;

    if (p->is_dying)
        return;
    count_event(p->world, KILL_IN_CALL);
    note_death(p, "in a call to the disk");
}

void process_cut_power(struct world *w)
{
    enum memdisk_left left =
        (enum memdisk_left)rng_below(&w->rng, MEMDISK_LEFTS);

    trace_line(w, "power cut, left %d", (int)left);
    memdisk_cut(w->disk, left, rng_next(&w->rng));
    w->is_cutting = 1;
    for (int i = 0; i < PROCESSES; i++)
        if (w->processes[i].is_alive && !w->processes[i].is_dying)
            note_death(&w->processes[i], "of the power cut");
}

static void cut_in_call(void *ctx)
{
    struct world *w = ctx;

    count_event(w, CUT_IN_CALL);
    process_cut_power(w);
}

static void plan_death(struct world *w, struct process *p)
{
    static const enum memdisk_call calls[] = {
        MEMDISK_ANY, MEMDISK_WRITE, MEMDISK_SYNC, MEMDISK_LOCK};
    enum memdisk_call call = calls[rng_below(&w->rng, 4)];
    /* The fault hits the nth disk call. A step may make few calls or many. To cover
     * both cases, nth is drawn from a range whose size is a random power of two. */
    uint32_t spread = call == MEMDISK_SYNC ? 2 : 8;
    uint64_t nth = 1 + rng_below(&w->rng, 1u << rng_below(&w->rng, spread));

    if (w->io_heals_us != 0)
        memdisk_fail(w->disk, MEMDISK_ANY, 1, SQLITE_IOERR, 1, 0);
    if (should_inject(w, KILL_IN_CALL))
        memdisk_die_at(w->disk, (int)p->number, call, nth, died_in_call, p);
    else if (should_inject(w, CUT_IN_CALL))
        memdisk_die_at(w->disk, (int)p->number, call, nth, cut_in_call, w);
    else if (w->io_heals_us == 0 && should_inject(w, IO_ERROR)) {
        static const int errors[] = {SQLITE_IOERR_WRITE, SQLITE_IOERR_FSYNC,
            SQLITE_FULL, SQLITE_IOERR_READ, SQLITE_IOERR_NOMEM};

        count_event(w, IO_ERROR);
        w->disruptions++;
        memdisk_fail(w->disk, call, nth, errors[rng_below(&w->rng, 5)], 0,
            (int)rng_below(&w->rng, 2));
    }
}

static void close_all(struct process *p)
{
    firmware_forget(p);
    postbag_writer_close(p->writer);
    postbag_close(p->bag);
    (void)sqlite3_close_v2(p->db);
    p->writer = NULL;
    p->bag = NULL;
    p->db = NULL;
    p->wake = NULL;
    port_forget(p);
    p->is_alive = 0;
    p->is_dying = 0;
    p->resumes_us = 0;
}

int process_reap(struct process *p)
{
    struct world *w = p->world;

    if (!p->is_dying || p->depth > 0)
        return 0;
    close_all(p);
    p->starts_us = w->now_us + rng_between(&w->rng, 1000, 3000000);
    w->needs_full_check = 1;
    return 1;
}

/* ---- startup ---- */

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    return (enum postbag_outcome)firmware_handles(ctx, cmd, w);
}

static enum postbag_outcome slow_part(
    void *ctx, const struct postbag_command *cmd)
{
    (void)ctx;
    (void)cmd;
    return POSTBAG_DONE;
}

static int open_db(struct process *p)
{
    const struct world *w = p->world;
    char sql[400];

    if (sqlite3_open_v2(world_db(p->world), &p->db,
            SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, NULL) != SQLITE_OK)
        return POSTBAG_EIO;
    (void)sqlite3_busy_timeout(p->db, 50);
    (void)snprintf(sql, sizeof(sql),
        "PRAGMA page_size=%u; PRAGMA journal_mode=WAL; PRAGMA synchronous=%s;"
        "PRAGMA wal_autocheckpoint=%d; BEGIN IMMEDIATE;"
        "CREATE TABLE IF NOT EXISTS story("
        " txn INTEGER PRIMARY KEY, command INTEGER);"
        "CREATE TABLE IF NOT EXISTS effects("
        " command TEXT PRIMARY KEY, times INTEGER NOT NULL);"
        "COMMIT",
        w->p.page_size, w->p.is_full_writer ? "FULL" : "NORMAL",
        w->p.has_plain_writers ? 1000 : 0);
    return sqlite3_exec(p->db, sql, NULL, NULL, NULL) == SQLITE_OK
               ? POSTBAG_OK
               : POSTBAG_EIO;
}

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    struct process *p = ctx;
    /* Cut the log line off before the database's path. Two runs of one seed must
     * give equal traces, but they use different paths. */
    const char *path = strstr(line->text, ": /disk");
    size_t len =
        path == NULL ? strlen(line->text) : (size_t)(path - line->text);

    trace_line(p->world, "p%d log %d: %.*s", p->index, line->level, (int)len,
        line->text);
}

static int set_consumer_options(struct process *p)
{
    static const char *const names[CONSUMERS] = {"fast", "slow", "pull"};
    int err = POSTBAG_OK;

    for (int i = 0; i < CONSUMERS && err == POSTBAG_OK; i++)
        err = postbag_on_options(p->bag, names[i], &p->world->p.consumer);
    return err;
}

static int open_bag(struct process *p)
{
    struct postbag_config c = p->world->p.config;
    int err;

    c.struct_size = sizeof(c);
    c.db_path = world_db(p->world);
    c.port = &p->port;
    c.log = log_line;
    c.log_ctx = p;
    c.transport = wire_new(p->world, p, c.single_connection != 0);
    c.inbound = c.single_connection ? NULL : wire_new(p->world, p, 1);
    err = postbag_open(&p->bag, &c, NULL);
    if (err != POSTBAG_OK) {
        p->bag = NULL;
        return err;
    }
    err = postbag_on(p->bag, "fast", "cmd/fast", on_command, p);
    if (err == POSTBAG_OK)
        err = postbag_on_slow(
            p->bag, "slow", "cmd/slow", slow_part, on_command, p);
    if (err == POSTBAG_OK)
        err = postbag_on(p->bag, "pull", "cmd/pull", NULL, NULL);
    if (err == POSTBAG_OK && p->world->p.consumer.struct_size != 0)
        err = set_consumer_options(p);
    return err;
}

/* Creates the tables through the admin API. An installer does the same on a device
 * whose relay is a separate program. */
static int make_tables(struct process *p)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = world_db(p->world),
        .port = &p->port};

    return postbag_admin_init(&c, 0, NULL);
}

static int open_writer(struct process *p)
{
    const struct postbag_writer_config c = {.struct_size = sizeof(c),
        .db = p->db,
        .port = &p->port,
        .engine = p->bag,
        .begin_timeout_ms = 50,
        .reply_topics = "reply/#"};

    return postbag_writer_open(&p->writer, &c, NULL);
}

void process_start(struct process *p)
{
    struct world *w = p->world;
    struct process *before;
    int err;

    p->number = ++w->next_number;
    p->is_alive = 1;
    p->next_us = p->work_us = w->now_us;
    p->firmware.txn = p->firmware.savepoint = p->firmware.pulled = -1;
    before = process_enter(p);
    err = open_db(p);
    if (err == POSTBAG_OK && w->p.has_no_relay && !w->is_healed)
        err = make_tables(p);
    else if (err == POSTBAG_OK)
        err = open_bag(p);
    if (err == POSTBAG_OK)
        err = open_writer(p);
    process_leave(w, before);
    trace_line(w, "p%d starts: %d", p->index, err);
    if (err != POSTBAG_OK && !p->is_dying)
        process_kill(p, "as it cannot start");
    (void)process_reap(p);
}

/* ---- running ---- */

static void watch_spin(struct process *p, int64_t began_us)
{
    struct world *w = p->world;

    p->spins = p->next_us <= began_us ? p->spins + 1 : 0;
    if (p->spins > 200)
        violation(w, "S12_bounds", "p%d is in a busy loop", p->index);
}

void process_step(struct process *p)
{
    struct world *w = p->world;
    struct process *before = process_enter(p);
    int64_t began_us = w->now_us;
    int64_t next_us = 0;

    values_publish(p);
    int err = postbag_step(p->bag, &next_us);

    process_leave(w, before);
    p->next_us = w->boot_us + next_us;
    if (err == POSTBAG_EBUSY)
        count_event(w, BUSY);
    trace_line(w, "p%d step: %d, next in %lld us", p->index, err,
        (long long)(p->next_us - w->now_us));
    watch_spin(p, began_us);
    (void)process_reap(p);
}

void process_work(struct process *p)
{
    struct world *w = p->world;
    struct process *before = process_enter(p);
    int did = 0;
    int err = postbag_work(p->bag, &did);

    process_leave(w, before);
    p->work_us = w->now_us + (did ? 0 : 1000000);
    if (did || err != POSTBAG_OK)
        trace_line(w, "p%d works: %d", p->index, err);
    (void)process_reap(p);
}

void process_nest(struct world *w)
{
    struct process *p = &w->processes[rng_below(&w->rng, w->p.processes)];
    int64_t epoch = observer_epoch(w);

    if (w->depth != 1 || w->is_nested || !p->is_alive || p->resumes_us != 0 ||
        p->depth > 0 || p->is_dying || !should_inject(w, NESTED))
        return;
    count_event(w, NESTED);
    w->is_nested = w->was_nested = 1;
    trace_line(w, "meanwhile:");
    if (p->bag != NULL && rng_chance(&w->rng, 500))
        process_step(p);
    else
        firmware_step(p);
    w->is_nested = 0;
    if (observer_epoch(w) != epoch)
        w->nested_owner = p;
}

void process_stop(struct process *p)
{
    struct world *w = p->world;
    struct process *before = process_enter(p);
    int err;

    /* Close the invariant checks' connection before the process closes its own.
     * SQLite checkpoints the WAL when the last connection closes, and that last
     * connection should not be the one of the checks. */
    observer_close(w);
    firmware_forget(p);
    err = p->bag == NULL ? POSTBAG_OK : postbag_stop(p->bag, 300);
    if (!p->is_dying)
        close_all(p);
    process_leave(w, before);
    w->disruptions++;
    trace_line(w, "p%d stopped: %d", p->index, err);
    if (!process_reap(p))
        p->starts_us = w->now_us + rng_between(&w->rng, 1000, 3000000);
    w->needs_full_check = 1;
}
