/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.2.0 added, with the port and transport of
 * 0.1.0.
 *
 *   firmware DB   reply to a command, confirm the reply, print the counters
 */
#include <postbag/admin.h>
#include <postbag/inbox.h>
#include <postbag/linux.h>
#include <postbag/stats.h>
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
static struct mock_transport uplink;
static const struct postbag_transport_ops *mock;
static char question[1024];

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

/* Keeps the last question instead of printing it: its nonce is random. */
static int send_frame(
    struct postbag_transport *t, const struct postbag_frame *f, uint32_t token)
{
    if (strcmp(f->topic, "receipts/ask") != 0)
        return mock->send(t, f, token);
    (void)snprintf(question, sizeof(question), "%.*s", (int)f->payload_len,
        (const char *)f->payload);
    uplink.events->settled(uplink.events->ctx, token, POSTBAG_OK, 0, NULL);
    return POSTBAG_OK;
}

static int update_subscriptions(struct postbag_transport *t,
    struct postbag_subscription *list, size_t count)
{
    (void)t;
    for (size_t i = 0; i < count; i++) {
        REQUIRE(list[i].reason == POSTBAG_UNANSWERED && !list[i].unsubscribe);
        list[i].reason = list[i].qos0 ? 0 : 1;
    }
    uplink.is_subscribed = 1;
    uplink.events->subscribed(uplink.events->ctx, uplink.generation);
    return POSTBAG_OK;
}

static void init_uplink(void)
{
    static struct {
        struct postbag_transport_ops ops;
        unsigned char guard[GUARD_BYTES];
    } table;

    mock_transport_init(&uplink);
    mock = uplink.base.ops;
    table.ops = *mock;
    table.ops.send = send_frame;
    table.ops.update_subscriptions = update_subscriptions;
    memset(table.guard, GUARD, sizeof(table.guard));
    uplink.base.ops = &table.ops;
}

static enum postbag_outcome echo(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    GUARDED(postbag_message, reply);

    (void)ctx;
    (void)printf("handled %.*s\n", (int)cmd->id_len, (const char *)cmd->id);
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
    GUARDED(postbag_consumer_options, options);

    init_uplink();
    config.it.db_path = path;
    config.it.port = port;
    config.it.transport = &uplink.base;
    config.it.run_dir = "none";
    config.it.reply_topics = "replies/#";
    config.it.single_connection = 1;
    config.it.receipt_topic = "receipts";
    config.it.receipt_s = 1;
    config.it.key_order = "pipelined";
    config.it.batch_max = 10;
    config.it.compress = "none";
    require(postbag_open(&engine, &config.it, &why) == POSTBAG_OK, why.text);
    options.it.identity = "topic:2";
    options.it.reply_topic = "replies/{topic:2}";
    REQUIRE(postbag_consumer_options_check(&options.it, &why) == POSTBAG_OK);
    REQUIRE(postbag_on(engine, "app", "cmd/#", echo, NULL) == POSTBAG_OK);
    REQUIRE(postbag_on_options(engine, "app", &options.it) == POSTBAG_OK);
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

static void receive(const char *topic, const char *payload)
{
    const struct postbag_frame frame = {
        .topic = topic,
        .payload = payload,
        .payload_len = strlen(payload),
    };

    REQUIRE(uplink.is_subscribed);
    REQUIRE(uplink.events->arrived(
                uplink.events->ctx, uplink.generation, &frame) == POSTBAG_OK);
}

/* Everything that was asked is there.  Other members are ignored. */
static void answer(void)
{
    char text[sizeof(question) + 1];
    const char *ask = strstr(question, "\"ask\":");

    REQUIRE(ask != NULL);
    (void)snprintf(text, sizeof(text), "%.*s\"have%s", (int)(ask - question),
        question, ask + strlen("\"ask"));
    receive("receipts/answer", text);
}

static void print_status(const char *path)
{
    struct postbag_admin *admin;
    GUARDED(postbag_admin_config, config);
    GUARDED(postbag_status, status);

    config.it.db_path = path;
    config.it.port = port;
    REQUIRE(postbag_admin_open(&admin, &config.it, NULL) == POSTBAG_OK);
    REQUIRE(postbag_admin_status(admin, NULL, &status.it) == POSTBAG_OK);
    REQUIRE(is_intact(status.guard));
    (void)printf("receipts %d delivered %d unconfirmed %d\n",
        (int)status.it.receipts, (int)status.it.delivered,
        (int)status.it.unconfirmed);
    postbag_admin_close(admin);
}

static void print_problem(struct postbag *engine)
{
    GUARDED(postbag_stats, stats);

    postbag_problem_add(engine, POSTBAG_PROBLEM_forwards_blocked, 1);
    run(engine);
    REQUIRE(postbag_stats(engine, &stats.it) == POSTBAG_OK);
    REQUIRE(is_intact(stats.guard));
    (void)printf(
        "forwards_blocked %u\n", (unsigned)stats.it.forwards_blocked.count);
}

int main(int argc, char **argv)
{
    struct postbag *engine;

    REQUIRE(argc == 2);
    /* A program that copies this table must get the size that it knows. */
    REQUIRE(postbag_linux_port()->struct_size == sizeof(struct postbag_port));
    port = own_port(INT64_C(1) << 30);
    engine = open_engine(argv[1]);
    REQUIRE(!postbag_is_owner(engine));
    run(engine);
    receive("cmd/c1", "ping");
    run(engine);
    print_status(argv[1]);
    answer();
    run(engine);
    print_problem(engine);
    REQUIRE(postbag_stop(engine, 1000) == POSTBAG_OK);
    postbag_close(engine);
    print_status(argv[1]);
    return 0;
}
