/* SPDX-License-Identifier: MIT */
/*
 * Firmware with its own port and transport.
 *
 *   firmware DB        put a message, answer a command, print the counters
 *   firmware DB full   run on a full disk for ten seconds, then crash
 */
#include <postbag/admin.h>
#include <postbag/postbag.h>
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

static const struct postbag_port *port;
static struct mock_transport outbound, inbound;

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

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)fprintf(stderr, "%s\n", line->text);
}

static enum postbag_outcome echo(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    GUARDED(postbag_message, reply);

    (void)ctx;
    (void)printf("handled %s %.*s attempt %u\n", cmd->topic, (int)cmd->id_len,
        (const char *)cmd->id, cmd->attempt);
    reply.it.payload = cmd->payload;
    reply.it.payload_len = cmd->payload_len;
    REQUIRE(postbag_reply(w, cmd, &reply.it, NULL) == POSTBAG_OK);
    return POSTBAG_DONE;
}

static struct postbag *open_engine(const char *path)
{
    struct postbag *engine;
    struct postbag_fault why;
    GUARDED(postbag_config, config);

    mock_transport_init(&outbound);
    mock_transport_init(&inbound);
    config.it.db_path = path;
    config.it.port = port;
    config.it.transport = &outbound.base;
    config.it.inbound = &inbound.base;
    config.it.log = log_line;
    config.it.run_dir = "none";
    config.it.reply_topics = "replies/#";
    require(postbag_open(&engine, &config.it, &why) == POSTBAG_OK, why.text);
    REQUIRE(postbag_on(engine, "app", "cmd/#", echo, NULL) == POSTBAG_OK);
    return engine;
}

/* Ten seconds of the port's time. */
static void run(struct postbag *engine)
{
    struct postbag_wake *timer;
    int64_t next_us;
    int did;

    REQUIRE(port->wake_new(port->ctx, &timer) == POSTBAG_OK);
    for (int i = 0; i < 200; i++) {
        REQUIRE(postbag_step(engine, &next_us) == POSTBAG_OK);
        REQUIRE(postbag_work(engine, &did) == POSTBAG_OK);
        (void)port->wait(port->ctx, timer, port->mono_us(port->ctx) + 50000);
    }
    port->wake_free(port->ctx, timer);
}

static void put(struct postbag *engine, const char *path)
{
    struct postbag_writer *w;
    GUARDED(postbag_writer_config, config);
    GUARDED(postbag_message, m);

    REQUIRE(sqlite3_open(path, &config.it.db) == SQLITE_OK);
    REQUIRE(sqlite3_busy_timeout(config.it.db, 1000) == SQLITE_OK);
    config.it.port = port;
    config.it.engine = engine;
    REQUIRE(postbag_writer_open(&w, &config.it, NULL) == POSTBAG_OK);
    m.it.topic = "readings";
    m.it.payload = "21.5";
    m.it.payload_len = 4;
    m.it.content_type = "text/plain";
    REQUIRE(postbag_put(w, &m.it, NULL) == POSTBAG_ENOTXN);
    REQUIRE(postbag_begin(w) == POSTBAG_OK);
    REQUIRE(postbag_put(w, &m.it, NULL) == POSTBAG_OK);
    REQUIRE(postbag_commit(w) == POSTBAG_OK);
    postbag_writer_close(w);
    REQUIRE(sqlite3_close(config.it.db) == SQLITE_OK);
}

static void receive_command(void)
{
    const struct postbag_property id = {"id", "c1"};
    const struct postbag_frame frame = {
        .topic = "cmd/echo",
        .payload = "ping",
        .payload_len = 4,
        .response_topic = "replies/1",
        .correlation = "r1",
        .correlation_len = 2,
        .properties = &id,
        .property_count = 1,
    };

    REQUIRE(inbound.is_subscribed);
    REQUIRE(inbound.events->arrived(
                inbound.events->ctx, inbound.generation, &frame) == POSTBAG_OK);
}

static void print_stats(const struct postbag *engine)
{
    GUARDED(postbag_stats, stats);

    REQUIRE(postbag_stats(engine, &stats.it) == POSTBAG_OK);
    REQUIRE(is_intact(stats.guard));
    (void)printf("accepted %u\n", (unsigned)stats.it.accepted);
}

static void print_status(const char *path)
{
    struct postbag_admin *admin;
    GUARDED(postbag_admin_config, config);
    GUARDED(postbag_status, status);
    GUARDED(postbag_database, database);

    config.it.db_path = path;
    config.it.port = port;
    REQUIRE(postbag_admin_open(&admin, &config.it, NULL) == POSTBAG_OK);
    REQUIRE(postbag_admin_status(admin, NULL, &status.it) == POSTBAG_OK);
    REQUIRE(postbag_admin_database(admin, &database.it) == POSTBAG_OK);
    REQUIRE(is_intact(status.guard) && is_intact(database.guard));
    (void)printf("delivered %d pending %d done %d\n", (int)status.it.delivered,
        (int)status.it.pending, (int)database.it.inbox_done);
    postbag_admin_close(admin);
}

int main(int argc, char **argv)
{
    struct postbag *engine;

    REQUIRE(argc >= 2);
    port = own_port(argc > 2 ? 0 : INT64_C(1) << 30);
    engine = open_engine(argv[1]);
    run(engine);
    if (argc > 2)
        _Exit(0);
    put(engine, argv[1]);
    run(engine);
    receive_command();
    run(engine);
    print_stats(engine);
    REQUIRE(postbag_stop(engine, 1000) == POSTBAG_OK);
    postbag_close(engine);
    REQUIRE(outbound.is_destroyed && inbound.is_destroyed);
    print_status(argv[1]);
    return 0;
}
