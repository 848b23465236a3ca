/* SPDX-License-Identifier: MIT */
/* Commit a state change with its message.  Arguments: [URI [DATABASE]] */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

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

/* Without a log callback, connection errors are invisible. */
static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)fprintf(stderr, "postbag: %s\n", line->text);
}

/* The row and the message are both stored, or neither is. */
static int door_opened(sqlite3 *db, struct postbag_writer *w)
{
    const char *sql = "INSERT INTO door VALUES (datetime())";
    int failed = postbag_begin(w) || sqlite3_exec(db, sql, NULL, NULL, NULL) ||
                 postbag_put_text(w, "gw/gw1/evt/door", "open");
    int err = postbag_end(w, failed);

    if (err != POSTBAG_OK)
        (void)fprintf(
            stderr, "cannot store: %s\n", postbag_writer_fault(w)->text);
    return err;
}

int main(int argc, char **argv)
{
    struct postbag_paho_config broker = {.struct_size = sizeof(broker),
        .uri = argc > 1 ? argv[1] : "tcp://127.0.0.1:1883",
        .client_id = "gw1"};
    struct postbag_config config = {.struct_size = sizeof(config),
        .db_path = argc > 2 ? argv[2] : "gateway.db",
        .source = "/gateways/gw1",
        .port = postbag_linux_port(),
        .log = log_line};
    struct postbag_writer_config app = {
        .struct_size = sizeof(app), .port = config.port};
    struct postbag_fault why;
    struct postbag_writer *w;
    int err;

    /* Create the outbox and start the relay thread. */
    must(postbag_paho_new(&config.transport, &broker, &why), why.text);
    must(postbag_open(&app.engine, &config, &why), why.text);
    must(postbag_start(app.engine), "start");

    /* Open your own connection, and a writer on it. */
    must(sqlite3_open(config.db_path, &app.db), "open database");
    must(sqlite3_busy_timeout(app.db, 5000), "busy timeout");
    must(sqlite3_exec(app.db,
             "PRAGMA synchronous = FULL;"
             "CREATE TABLE IF NOT EXISTS door(opened_at TEXT)",
             NULL, NULL, NULL),
        "create table");
    must(postbag_writer_open(&w, &app, &why), why.text);

    err = door_opened(app.db, w);
    (void)puts("Press Enter to quit.");
    (void)getchar();
    must(postbag_stop(app.engine, 5000), "messages still in flight");
    postbag_writer_close(w);
    postbag_close(app.engine);
    return sqlite3_close(app.db) || err;
}
