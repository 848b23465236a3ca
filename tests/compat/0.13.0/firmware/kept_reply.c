/* SPDX-License-Identifier: MIT */
/*
 * Firmware with a slow command, and with its own port and transport.
 *
 *   firmware DB        handle a command while the outbox is full; then an engine
 *                      without consumers sends the kept reply
 *   firmware DB short  put with an unsynchronized clock on a small disk, and end
 *                      without stopping the engine
 */
#include <postbag/admin.h>
#include <postbag/inbox.h>
#include <postbag/linux.h>
#include <postbag/stats.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "firmware.h"

#define REQUIRE(condition) require(condition, #condition)
/* A zeroed struct with its struct_size set, and guard bytes behind it. */
#define GUARDED(type, name) \
    struct { \
        struct type it; \
        unsigned char guard[GUARD_BYTES]; \
    } name = {.it.struct_size = sizeof(struct type)}; \
    memset((name).guard, GUARD, GUARD_BYTES)

static const char *path;
static const struct postbag_port *port;
static struct mock_transport uplink, downlink;
static sqlite3 *db;
static int is_locked;

static void require(int holds, const char *what)
{
    if (holds)
        return;
    (void)fprintf(stderr, "failed: %s\n", what);
    abort();
}

static int is_intact(const unsigned char *guard)
{
    return guard[0] == GUARD && memcmp(guard, guard + 1, GUARD_BYTES - 1) == 0;
}

static int is_copy_on_write(void *ctx, const char *file)
{
    (void)ctx;
    REQUIRE(file != NULL);
    return 0;
}

static int is_clock_unsynced(void *ctx)
{
    (void)ctx;
    return 1;
}

static void init_port(int64_t free_bytes)
{
    static struct {
        struct postbag_port port;
        unsigned char guard[GUARD_BYTES];
    } table;

    table.port = *own_port(free_bytes);
    table.port.is_copy_on_write = is_copy_on_write;
    table.port.is_clock_unsynced = is_clock_unsynced;
    memset(table.guard, GUARD, sizeof(table.guard));
    port = &table.port;
}

static struct postbag *open_engine(uint32_t max_rows, int has_commands)
{
    struct postbag *engine;
    struct postbag_fault why;
    GUARDED(postbag_config, config);

    mock_transport_init(&uplink);
    mock_transport_init(&downlink);
    config.it.db_path = path;
    config.it.port = port;
    config.it.transport = &uplink.base;
    config.it.inbound = has_commands ? &downlink.base : NULL;
    config.it.run_dir = "none";
    config.it.reply_topics = "replies/#";
    config.it.max_rows = max_rows;
    config.it.receipt_inherit = 1;
    require(postbag_open(&engine, &config.it, &why) == POSTBAG_OK, why.text);
    return engine;
}

static struct postbag_writer *open_writer(struct postbag *engine)
{
    struct postbag_writer *w;
    GUARDED(postbag_writer_config, config);

    REQUIRE(sqlite3_open(path, &db) == SQLITE_OK);
    REQUIRE(sqlite3_busy_timeout(db, 1000) == SQLITE_OK);
    config.it.db = db;
    config.it.port = port;
    config.it.engine = engine;
    REQUIRE(postbag_writer_open(&w, &config.it, NULL) == POSTBAG_OK);
    return w;
}

/* Ten seconds of the port's time. */
static void run(struct postbag *engine)
{
    struct postbag_wake *timer;
    int64_t next_us;

    REQUIRE(port->wake_new(port->ctx, &timer) == POSTBAG_OK);
    for (int i = 0; i < 200; i++) {
        REQUIRE(postbag_step(engine, &next_us) == POSTBAG_OK);
        (void)port->wait(port->ctx, timer, port->mono_us(port->ctx) + 50000);
    }
    port->wake_free(port->ctx, timer);
}

static void put(struct postbag_writer *w)
{
    GUARDED(postbag_message, m);

    m.it.topic = "readings";
    m.it.payload = "21.5";
    m.it.payload_len = 4;
    REQUIRE(postbag_begin(w) == POSTBAG_OK);
    REQUIRE(postbag_put(w, &m.it, NULL) == POSTBAG_OK);
    REQUIRE(postbag_commit(w) == POSTBAG_OK);
}

static void add_command(struct postbag_writer *w)
{
    GUARDED(postbag_command, cmd);

    cmd.it.consumer = "app";
    cmd.it.topic = "cmd/echo";
    cmd.it.payload = "ping";
    cmd.it.payload_len = 4;
    cmd.it.response_topic = "replies/1";
    REQUIRE(postbag_begin(w) == POSTBAG_OK);
    REQUIRE(postbag_inbox_add(w, &cmd.it, 0) == POSTBAG_OK);
    REQUIRE(postbag_commit(w) == POSTBAG_OK);
}

static int try_lock(void *ctx)
{
    (void)ctx;
    is_locked = 1;
    return 1;
}

static void unlock(void *ctx)
{
    (void)ctx;
    is_locked = 0;
}

static enum postbag_outcome act(void *ctx, const struct postbag_command *cmd)
{
    (void)ctx;
    (void)printf("ran %s locked %d\n", cmd->topic, is_locked);
    return POSTBAG_DONE;
}

static enum postbag_outcome echo(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    GUARDED(postbag_message, reply);

    (void)ctx;
    reply.it.payload = cmd->payload;
    reply.it.payload_len = cmd->payload_len;
    REQUIRE(postbag_reply_or_keep(w, cmd, &reply.it) == POSTBAG_OK);
    return POSTBAG_DONE;
}

static int check_row(void *ctx, const struct postbag_row *row)
{
    ++*(int *)ctx;
    REQUIRE(!postbag_row_is_unconfirmed(row));
    return 0;
}

static void print_database(void)
{
    struct postbag_admin *admin;
    int rows = 0;
    GUARDED(postbag_admin_config, config);
    GUARDED(postbag_database, database);
    GUARDED(postbag_row_filter, all);

    config.it.db_path = path;
    config.it.port = port;
    REQUIRE(postbag_admin_open(&admin, &config.it, NULL) == POSTBAG_OK);
    REQUIRE(postbag_admin_consumer_known(admin, "app") == POSTBAG_OK);
    REQUIRE(postbag_admin_consumer_known(admin, "other") == POSTBAG_ENOTFOUND);
    REQUIRE(postbag_admin_list(admin, &all.it, check_row, &rows) == POSTBAG_OK);
    REQUIRE(rows > 0);
    REQUIRE(postbag_admin_database(admin, &database.it) == POSTBAG_OK);
    REQUIRE(is_intact(database.guard));
    (void)printf("kept_replies %d repairs %d\n", (int)database.it.kept_replies,
        (int)database.it.repairs);
    postbag_admin_close(admin);
}

static void keep_reply(void)
{
    struct postbag *engine = open_engine(1, 1);
    struct postbag_writer *w = open_writer(engine);
    int did;
    GUARDED(postbag_consumer_options, options);

    options.it.max_attempts = 1;
    options.it.has_outside_effect = 1;
    options.it.try_lock = try_lock;
    options.it.unlock = unlock;
    REQUIRE(
        postbag_on_slow(engine, "app", "cmd/#", act, echo, NULL) == POSTBAG_OK);
    REQUIRE(postbag_on_options(engine, "app", &options.it) == POSTBAG_OK);
    add_command(w);
    run(engine);
    put(w);
    REQUIRE(postbag_work(engine, &did) == POSTBAG_OK && did && !is_locked);
    postbag_writer_close(w);
    REQUIRE(sqlite3_close(db) == SQLITE_OK);
    postbag_close(engine);
}

static void send_reply(void)
{
    struct postbag *engine = open_engine(0, 0);
    GUARDED(postbag_stats, stats);

    REQUIRE(postbag_queue_kept_replies(engine) == POSTBAG_OK);
    postbag_problem_add(engine, POSTBAG_PROBLEM_replies_dropped, 1);
    run(engine);
    REQUIRE(postbag_stats(engine, &stats.it) == POSTBAG_OK);
    REQUIRE(is_intact(stats.guard));
    (void)printf(
        "replies_dropped %u\n", (unsigned)stats.it.replies_dropped.count);
    REQUIRE(postbag_stop(engine, 1000) == POSTBAG_OK);
    postbag_close(engine);
}

static void crash_on_small_disk(void)
{
    struct postbag *engine = open_engine(0, 0);

    run(engine);
    put(open_writer(engine));
    _Exit(0);
}

int main(int argc, char **argv)
{
    REQUIRE(argc == 2 || argc == 3);
    /* A program that copies this table must get the size that it knows. */
    REQUIRE(postbag_linux_port()->struct_size == sizeof(struct postbag_port));
    path = argv[1];
    init_port(INT64_C(1) << (argc == 3 ? 20 : 30));
    if (argc == 3)
        crash_on_small_disk();
    keep_reply();
    print_database();
    send_reply();
    print_database();
    return 0;
}
