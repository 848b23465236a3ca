/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Checks that the inbox's work stays bounded as it stores more commands. Each cost
 * is measured with N stored commands, and again with ten times as many. The costs
 * include a health check, and a command from its arrival until the worker is idle
 * again. The clock is a mock. */
#include <sqlite3.h>

#include "inbox/inbox_retention.h"
#include "inbox_world.h"
#include "meter.h"
#include "postbag/admin.h"
#include "postbag/inbox.h"
#include "postbag/stats.h"

enum { COMMANDS = 32, FEW = 8 };

struct mix {
    const char *name;
    /* Four SQL expressions, which give each stored command its consumer, state, key
     * and due_ms. They can use `i`, the command's number. */
    const char *values;
    /* Whether the stored commands are done. If so, the cost of reading the status
     * must not grow with their number. */
    int is_done;
};

/* A due_ms for commands that wait for a retry. It must be at most retry_cap_ms
 * after the mock clock's start. If it were later, the inbox would treat the
 * commands as due at once. */
#define LATER "63000"

static const struct mix mixes[] = {
    {"done", "'a', 'done', NULL, NULL", 1},
    {"done, keys, two consumers", "iif(i % 2, 'a', 'pull'), 'done', 'k', NULL",
        1},
    {"dead", "'a', 'dead', 'k', NULL", 0},
    {"claimed", "'claims', 'claimed', NULL, NULL", 0},
    {"due", "'a', 'due', NULL, NULL", 0},
    {"due, a key each", "'a', 'due', 'k' || i, NULL", 0},
    {"due, absent consumer", "'pull', 'due', 'k', NULL", 0},
    {"waiting for a retry", "'a', 'due', NULL, " LATER, 0},
    {"behind a retry", "'a', 'due', 'stuck', iif(i = 1, " LATER ", NULL)", 0},
    {"pulled, waiting for a retry", "'pull', 'due', NULL, " LATER, 0},
    {"pulled, behind a retry",
        "'pull', 'due', 'stuck', iif(i = 1, " LATER ", NULL)", 0},
};

static int handled;

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *command, struct postbag_writer *w)
{
    (void)ctx;
    (void)command;
    (void)w;
    handled++;
    return POSTBAG_DONE;
}

static int ignore(void *ctx, const struct postbag_consumer *consumer)
{
    (void)ctx;
    (void)consumer;
    return 0;
}

static void measure_commands(struct inbox_world *w, const struct mix *mix)
{
    uint8_t boot[16];
    const struct postbag_config config = {.inbox_keep_s = 86400,
        .inbox_done_max_rows = 100000000,
        .inbox_dead_max_rows = 100000000};
    struct lease lease = {.db = &w->t.db, .dest = "main"};
    struct retention keep = {.config = &config, .lease = &lease};
    struct inbox_retention retention = {.db = &w->t.db,
        .shared = &w->shared,
        .log = &w->log,
        .boot = boot,
        .retention = &keep};

    world_boot_id(w, boot);
    handled = 0;
    for (int i = 0; i <= COMMANDS; i++) {
        char id[16];

        /* Do not measure the first command, which includes start-up work. */
        if (i == 1)
            meter_start();
        meter_cool();
        (void)snprintf(id, sizeof(id), "%d", i);
        world_deliver(w, id, i % 2 ? "k" : NULL);
        world_run_one(w);
        world_run_one(w);
        retention.next_us = 0;
        assert_ok(postbag__inbox_retention_step(&retention, w->mono_us, 1));
        world_pass_ms(w, 10);
    }
    meter_flat("command", COMMANDS);
    if (strstr(mix->values, LATER) != NULL)
        assert_int_equal(handled, COMMANDS + 1);
    assert_true(handled > COMMANDS);
}

static void measure_pulls(struct inbox_world *w, struct sqlite3 *app)
{
    const struct postbag_writer_config config = {
        .struct_size = sizeof(config), .db = app, .port = &w->port};
    struct postbag_command command = {.struct_size = sizeof(command)};
    struct postbag_writer *writer;

    assert_ok(postbag_writer_open(&writer, &config, NULL));
    for (int i = -2; i < FEW; i++) {
        char id[16];

        /* Do not measure the first two pulls. They scan the stored commands once,
         * and later pulls resume from the position that they save. */
        if (i == 0)
            meter_start();
        meter_cool();
        (void)snprintf(id, sizeof(id), "%d", i);
        assert_ok(world_deliver_on(w, "cmd/pull", id, NULL, "go"));
        assert_ok(postbag_begin(writer));
        assert_ok(postbag_inbox_next(writer, "pull", &command));
        assert_ok(postbag_inbox_done(writer, command.arrival));
        assert_ok(postbag_commit(writer));
    }
    meter_flat("pulled command", FEW);
    postbag_writer_close(writer);
}

/* Measures the cost of receiving a command with the RETAIN flag. Each such command
 * is the first on its topic, and has no id. */
static void measure_retained(struct inbox_world *w)
{
    char topic[32];
    const struct postbag_frame frame = {
        .topic = topic, .payload = "go", .payload_len = 2, .retain = 1};

    for (int i = -1; i < FEW; i++) {
        /* Do not measure the first command, which creates an index. */
        if (i == 0)
            meter_start();
        meter_cool();
        (void)snprintf(topic, sizeof(topic), "cmd/pull/%d", i);
        assert_ok(postbag__receiver_accept(w->receiver, w->generation, &frame));
    }
    meter_flat("retained command", FEW);
}

static void measure_checks(
    struct inbox_world *w, const struct mix *mix, struct sqlite3 *app)
{
    const struct postbag_admin_config config = {
        .struct_size = sizeof(config), .db_path = w->t.path, .port = &w->port};
    struct postbag_database database = {.struct_size = sizeof(database)};
    struct postbag_admin *admin;

    assert_ok(postbag_admin_open(&admin, &config, NULL));
    meter_start();
    assert_ok(postbag_admin_database(admin, &database));
    if (mix->is_done)
        meter_flat("status", 1);
    else
        meter_once("status", app);
    meter_start();
    assert_ok(postbag_admin_consumers(admin, ignore, NULL));
    meter_once("consumers", app);
    postbag_admin_close(admin);
}

static void run(const void *one, int rows)
{
    const struct mix *mix = one;
    struct inbox_world *w = world_new();
    struct sqlite3 *app = tempdb_connect(&w->t.file);

    /* Store the commands, with ids that are scattered like random ones. Store twice
     * `rows`, because the purge always keeps the newest INBOX_KEEP_NEWEST commands,
     * and there must still be a full batch for it to delete. */
    sql_run(app,
        "UPDATE inbox_sum SET max_rows = 0, max_bytes = 0;"
        "INSERT INTO inbox(id, topic, payload, received_ms, due_boot, consumer,"
        " state, key, due_ms) WITH s(i) AS (SELECT 1 UNION ALL"
        " SELECT i + 1 FROM s LIMIT %d)"
        " SELECT printf('%%036d', i * 2654435761 %% 4294967296), 'cmd/a',"
        " zeroblob(65), %lld, CAST(printf('%%.16c', char(1)) AS BLOB), %s"
        " FROM s",
        2 * rows, (long long)w->wall_ms, mix->values);
    world_add(w, "a", "cmd/a", handle, NULL);
    world_add(w, "pull", "cmd/pull/#", NULL, NULL);
    w->no_identity = "unprotected";
    world_restart(w);
    measure_commands(w, mix);
    measure_checks(w, mix, app);
    measure_pulls(w, app);
    measure_retained(w);
    sqlite3_close(app);
    world_free(w);
}

PLAIN_CASE(test_sqlite_work_stays_bounded_with_ten_times_the_commands)
{
    int missed = 0;

    for (size_t i = 0; i < COUNT(mixes); i++)
        missed += meter_compare(mixes[i].name, run, &mixes[i]);
    assert_int_equal(missed, 0);
}

int main(void)
{
    return run_cases();
}
