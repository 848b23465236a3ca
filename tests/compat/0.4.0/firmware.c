/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.4.0 added, with the port and transport of
 * 0.1.0.
 *
 *   BROKER=URI firmware DB    nothing must listen at that URI
 */
#include <postbag/admin.h>
#include <postbag/app.h>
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

struct postbag_guard {
    int unused;
};

static const char *path;
static const struct postbag_port *port;
static struct mock_transport uplink, downlink;
static int guards, guard_checks, inspections, receiving_checks, is_in_handler;
static int64_t spare_bytes;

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

/* ---- The port ---------------------------------------------------------- */

static int64_t process_id(void *ctx)
{
    (void)ctx;
    return 7;
}

static int guard_new(void *ctx, const char *file, struct postbag_guard **out)
{
    static struct postbag_guard guard;

    (void)ctx;
    REQUIRE(file != NULL);
    guards++;
    *out = &guard;
    return POSTBAG_OK;
}

static int guard_check(void *ctx, struct postbag_guard *g,
    const volatile uint32_t *version, uint32_t expected)
{
    (void)ctx;
    (void)version;
    (void)expected;
    REQUIRE(g != NULL);
    guard_checks++;
    return POSTBAG_OK;
}

static void guard_free(void *ctx, struct postbag_guard *g)
{
    (void)ctx;
    guards -= g != NULL;
}

static void in_handler(void *ctx, int is_inside)
{
    (void)ctx;
    is_in_handler = is_inside;
}

static int64_t resize_spare(void *ctx, const char *file, int64_t bytes)
{
    (void)ctx;
    REQUIRE(file != NULL);
    if (bytes >= 0)
        spare_bytes = bytes;
    return spare_bytes;
}

static void init_port(void)
{
    static struct {
        struct postbag_port port;
        unsigned char guard[GUARD_BYTES];
    } table;

    table.port = *own_port(INT64_C(256) << 20);
    table.port.process_id = process_id;
    table.port.guard_new = guard_new;
    table.port.guard_check = guard_check;
    table.port.guard_free = guard_free;
    table.port.in_handler = in_handler;
    table.port.resize_spare = resize_spare;
    memset(table.guard, GUARD, sizeof(table.guard));
    port = &table.port;
}

/* ---- The transport ----------------------------------------------------- */

static int check_receiving(
    struct postbag_transport *t, struct postbag_fault *why)
{
    (void)why;
    receiving_checks += t == &downlink.base;
    return POSTBAG_OK;
}

static void engine_runs(struct postbag_transport *t, unsigned is_on)
{
    (void)t;
    (void)is_on;
}

static unsigned replay_hints(struct postbag_transport *t, unsigned is_message)
{
    (void)t;
    return is_message ? 0 : POSTBAG_HINT_NEW_ONLY;
}

static void inspect(struct postbag_transport *t, struct postbag_path *out)
{
    (void)t;
    inspections++;
    *out = (struct postbag_path){.bytes_sent = 300,
        .bytes_received = 200,
        .round_trip_ms = 10,
        .peer = "mock"};
}

static int is_stranded(struct postbag_transport *t)
{
    (void)t;
    return 0;
}

static void init_transport(struct mock_transport *t)
{
    static struct {
        struct postbag_transport_ops ops;
        unsigned char guard[GUARD_BYTES];
    } table;

    mock_transport_init(t);
    table.ops = *t->base.ops;
    table.ops.check_receiving = check_receiving;
    table.ops.engine_runs = engine_runs;
    table.ops.replay_hints = replay_hints;
    table.ops.inspect = inspect;
    table.ops.is_stranded = is_stranded;
    memset(table.guard, GUARD, sizeof(table.guard));
    t->base.ops = &table.ops;
}

/* ---- The application --------------------------------------------------- */

static struct postbag_writer *open_writer(sqlite3 *db, struct postbag *engine)
{
    struct postbag_writer *w;
    GUARDED(postbag_writer_config, config);

    REQUIRE(sqlite3_busy_timeout(db, 1000) == SQLITE_OK);
    config.it.db = db;
    config.it.port = port;
    config.it.engine = engine;
    REQUIRE(postbag_writer_open(&w, &config.it, NULL) == POSTBAG_OK);
    return w;
}

static void put(struct postbag_writer *w, const char *text)
{
    REQUIRE(postbag_begin(w) == POSTBAG_OK);
    REQUIRE(postbag_put_text(w, "readings", text) == POSTBAG_OK);
    REQUIRE(postbag_commit(w) == POSTBAG_OK);
}

static int run_sql(void *db, const char *sql)
{
    REQUIRE(sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK);
    return 0;
}

static int print_row(void *ctx, int count, char **values, char **names)
{
    (void)ctx;
    (void)count;
    (void)printf("%s %s\n", names[0], values[0]);
    return 0;
}

static void print_query(sqlite3 *db, const char *sql)
{
    REQUIRE(sqlite3_exec(db, sql, print_row, NULL, NULL) == SQLITE_OK);
}

static void put_in_memory(void)
{
    struct postbag_writer *w;
    sqlite3 *db;

    REQUIRE(sqlite3_open(":memory:", &db) == SQLITE_OK);
    REQUIRE(postbag_admin_init_sql(0, run_sql, db, NULL) == POSTBAG_OK);
    w = open_writer(db, NULL);
    put(w, "20.5");
    print_query(db, "SELECT payload AS in_memory FROM outbox");
    postbag_writer_close(w);
    REQUIRE(sqlite3_close(db) == SQLITE_OK);
}

static void count_line(void *ctx, const struct postbag_log_line *line)
{
    (void)line;
    ++*(int *)ctx;
}

static void recreate_table(sqlite3 *db)
{
    int lines = 0;
    GUARDED(postbag_admin_config, config);

    config.it.db_path = path;
    config.it.port = port;
    config.it.log = count_line;
    config.it.log_ctx = &lines;
    config.it.auto_vacuum = 1;
    REQUIRE(postbag_admin_init(&config.it, 0, NULL) == POSTBAG_OK);
    (void)run_sql(db, "DROP TABLE outbox_seen");
    print_query(db, "PRAGMA auto_vacuum");
    REQUIRE(postbag_admin_init(&config.it, 0, NULL) == POSTBAG_OK);
    REQUIRE(lines > 0);
}

static enum postbag_outcome echo(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    GUARDED(postbag_message, reply);

    (void)ctx;
    (void)printf("in_handler %d\n", is_in_handler);
    reply.it.payload = cmd->payload;
    reply.it.payload_len = cmd->payload_len;
    REQUIRE(postbag_reply_or_keep(w, cmd, &reply.it) == POSTBAG_OK);
    return POSTBAG_DONE;
}

static struct postbag *open_engine(void)
{
    struct postbag *engine;
    struct postbag_fault why;
    GUARDED(postbag_config, config);
    GUARDED(postbag_consumer_options, options);

    init_transport(&uplink);
    init_transport(&downlink);
    config.it.db_path = path;
    config.it.port = port;
    config.it.transport = &uplink.base;
    config.it.inbound = &downlink.base;
    config.it.run_dir = "none";
    config.it.reply_topics = "replies/#";
    config.it.outage_retry_ms = 10000;
    require(postbag_open(&engine, &config.it, &why) == POSTBAG_OK, why.text);
    options.it.reply_priority = 2;
    REQUIRE(postbag_on(engine, "app", "cmd/#", echo, NULL) == POSTBAG_OK);
    REQUIRE(postbag_on_options(engine, "app", &options.it) == POSTBAG_OK);
    return engine;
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

static void reply_and_drain(sqlite3 *db)
{
    struct postbag *engine = open_engine();
    struct postbag_writer *w = open_writer(db, engine);
    int did;

    add_command(w);
    run(engine);
    put(w, "21.5");
    REQUIRE(postbag_work(engine, &did) == POSTBAG_OK && did && !is_in_handler);
    print_query(db, "SELECT max(priority) AS reply_priority FROM outbox");
    REQUIRE(postbag_drain(engine, 10000) == POSTBAG_OK);
    postbag_problem_add(engine, POSTBAG_PROBLEM_forward_guesses, 1);
    run(engine);
    REQUIRE(spare_bytes > 0 && inspections > 0 && receiving_checks > 0);
    add_command(w);
    postbag_writer_close(w);
    REQUIRE(postbag_stop(engine, 1000) == POSTBAG_OK);
    postbag_close(engine);
}

static void print_database(void)
{
    struct postbag_admin *admin;
    GUARDED(postbag_admin_config, config);
    GUARDED(postbag_database, database);
    GUARDED(postbag_status, status);
    GUARDED(postbag_stats, stats);

    config.it.db_path = path;
    config.it.port = port;
    REQUIRE(postbag_admin_open(&admin, &config.it, NULL) == POSTBAG_OK);
    REQUIRE(postbag_admin_database(admin, &database.it) == POSTBAG_OK);
    REQUIRE(postbag_admin_status(admin, "main", &status.it) == POSTBAG_OK);
    REQUIRE(postbag_admin_losses(admin, "main", &stats.it) == POSTBAG_OK);
    REQUIRE(is_intact(database.guard) && is_intact(status.guard) &&
            is_intact(stats.guard));
    (void)printf("missing %d recreated %d lacks_room %d oldest_due %s\n",
        database.it.missing[0] != '\0', database.it.recreated[0] != '\0',
        (int)database.it.lacks_room, database.it.oldest_due_consumer);
    (void)printf("held_refused %d forward_guesses %u\n",
        (int)status.it.held_refused, (unsigned)stats.it.forward_guesses.count);
    postbag_admin_close(admin);
}

static int setup(void *ctx, struct postbag_app *app)
{
    return run_sql(app->db, ctx);
}

static void put_while_offline(const char *uri)
{
    static char sql[] = "CREATE TABLE door(opened_at)";
    struct postbag_app *app;
    int lines = 0;
    GUARDED(postbag_app_config, config);
    GUARDED(postbag_config, options);
    GUARDED(postbag_paho_config, mqtt);

    options.it.run_dir = "none";
    options.it.log = count_line;
    options.it.log_ctx = &lines;
    options.it.batch_max = 10;
    options.it.batch_wait_ms = 60000;
    mqtt.it.keepalive_s = 30;
    config.it.options = &options.it;
    config.it.mqtt = &mqtt.it;
    config.it.setup = setup;
    config.it.setup_ctx = sql;
    REQUIRE(postbag_app_open(&app, path, uri, "gw1", &config.it) == POSTBAG_OK);
    REQUIRE(app->struct_size >= sizeof(*app) && app->engine != NULL);
    put(app->writer, "22.5");
    print_query(app->db, "SELECT count(*) AS doors FROM door");
    REQUIRE(postbag_app_close(app, 0) == POSTBAG_EAGAIN);
}

int main(int argc, char **argv)
{
    const char *uri = getenv("BROKER");
    sqlite3 *db;

    REQUIRE(argc == 2 && uri != NULL);
    /* A program that copies this table must get the size that it knows. */
    REQUIRE(postbag_linux_port()->struct_size == sizeof(struct postbag_port));
    path = argv[1];
    init_port();
    put_in_memory();
    REQUIRE(sqlite3_open(path, &db) == SQLITE_OK);
    recreate_table(db);
    reply_and_drain(db);
    REQUIRE(sqlite3_close(db) == SQLITE_OK);
    print_database();
    REQUIRE(guard_checks > 0 && guards == 0);
    put_while_offline(uri);
    return 0;
}
