/* SPDX-License-Identifier: MIT */
/* Apply each command once and reply.  Arguments: URI DATABASE */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "postbag/linux.h"
#include "postbag/paho.h"
#include "postbag/postbag.h"

static void must(int err, const char *text)
{
    if (err == 0)
        return;
    (void)fprintf(stderr, "error %d: %s\n", err, text);
    exit(1);
}

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)fprintf(stderr, "postbag: %s\n", line->text);
}

static enum postbag_outcome open_valve(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const char *order = "open";

    (void)ctx;
    /* A payload is bytes, without a closing NUL. */
    if (cmd->payload_len != strlen(order) ||
        memcmp(cmd->payload, order, cmd->payload_len) != 0)
        return postbag_reject(cmd, "the payload must be: open");
    if (sqlite3_exec(postbag_writer_db(w),
            "CREATE TABLE IF NOT EXISTS valve_log(opened_at TEXT);"
            "INSERT INTO valve_log VALUES (datetime())",
            NULL, NULL, NULL) != SQLITE_OK)
        return POSTBAG_RETRY;
    return postbag_reply_text(w, cmd, "done");
}

int main(int argc, char **argv)
{
    struct postbag_paho_config broker = {.struct_size = sizeof(broker)};
    struct postbag_config config = {.struct_size = sizeof(config),
        .source = "/gateways/gw1",
        .reply_topics = "gw/gw1/res/#",
        .reply_dead = 1, /* a command that fails gets a reply too */
        /* Health reports show the back end that this gateway is running. */
        .health_topic = "gw/gw1/health",
        .port = postbag_linux_port(),
        .log = log_line};
    struct postbag_fault why;
    struct postbag *engine;

    must(argc != 3, "arguments: URI DATABASE");
    broker.uri = argv[1];
    config.db_path = argv[2];
    broker.client_id = "gw1";
    must(postbag_paho_new(&config.transport, &broker, &why), why.text);
    broker.client_id = "gw1-commands";
    must(postbag_paho_new(&config.inbound, &broker, &why), why.text);
    must(postbag_open(&engine, &config, &why), why.text);
    must(postbag_on(engine, "valve", "gw/gw1/cmd/valve", open_valve, NULL),
        "subscribe");
    must(postbag_start(engine), "start");

    (void)puts("Press Enter to quit.");
    (void)getchar();
    must(postbag_stop(engine, 5000), "messages still in flight");
    postbag_close(engine);
    return 0;
}
