/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.6.0 added.  It writes its configuration to
 * the file DB.ini.
 *
 *   BROKER=URI firmware DB    nothing must listen at that URI
 */
#include <postbag/app.h>
#include <postbag/inbox.h>
#include <postbag/paho.h>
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

static void require(int holds, const char *what)
{
    if (holds)
        return;
    (void)fprintf(stderr, "failed: %s\n", what);
    abort();
}

static void write_file(const char *file, const char *db, const char *uri)
{
    FILE *to = fopen(file, "w");

    REQUIRE(to != NULL);
    (void)fprintf(to,
        "[postbag]\ndb = %s\nrun_dir = none\nreply_topics = replies/#\n"
        "reply_dead = 1\n[mqtt]\nuri = %s\nclient_id = gw1\n"
        "[consumer commands]\nfilter = gw/gw1/cmd/#\n",
        db, uri);
    REQUIRE(fclose(to) == 0);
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

static void ignore_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)line;
}

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    if (strcmp(cmd->name, "link/ping") != 0)
        return postbag_reject(cmd, "unknown command");
    return postbag_reply_text(w, cmd, "pong");
}

static int setup(void *ctx, struct postbag_app *app)
{
    return postbag_app_on(app, "commands", on_command, ctx);
}

static int count_replies(sqlite3 *db)
{
    sqlite3_stmt *s;
    int count;

    REQUIRE(sqlite3_prepare_v2(
                db, "SELECT count(*) FROM outbox", -1, &s, NULL) == SQLITE_OK);
    REQUIRE(sqlite3_step(s) == SQLITE_ROW);
    count = sqlite3_column_int(s, 0);
    (void)sqlite3_finalize(s);
    return count;
}

static void run_command(struct postbag_app *app, const char *topic)
{
    struct postbag_writer *w = app->writer;
    int before = count_replies(app->db);
    GUARDED(postbag_command, cmd);

    cmd.it.consumer = "commands";
    cmd.it.topic = topic;
    cmd.it.payload = topic;
    cmd.it.payload_len = strlen(topic);
    cmd.it.response_topic = "replies/1";
    REQUIRE(postbag_end(w, postbag_begin(w) ||
                               postbag_inbox_add(w, &cmd.it, 0)) == POSTBAG_OK);
    while (count_replies(app->db) == before)
        (void)sqlite3_sleep(5);
}

/* `file` exists, and is no certificate. */
static void check_files(const char *file)
{
    char name[POSTBAG_PAHO_NAME_SIZE] = "x";
    struct postbag_fault why;

    REQUIRE(postbag_paho_check_file("ca_file", file, 0, &why) == POSTBAG_OK);
    REQUIRE(postbag_paho_check_file("ca_file", "/nonexistent", 0, &why) ==
            POSTBAG_ELINK);
    REQUIRE(strstr(why.text, "ca_file") != NULL);
    REQUIRE(postbag_paho_certificate_name(file, name, &why) != POSTBAG_OK);
    REQUIRE(name[0] == '\0');
}

int main(int argc, char **argv)
{
    const char *uri = getenv("BROKER");
    struct postbag_app *app;
    char file[4096];
    GUARDED(postbag_app_config, config);
    GUARDED(postbag_config, options);

    REQUIRE(argc == 2 && uri != NULL);
    (void)snprintf(file, sizeof(file), "%s.ini", argv[1]);
    write_file(file, argv[1], uri);
    check_files(file);
    options.it.log = ignore_line;
    config.it.options = &options.it;
    config.it.setup = setup;
    REQUIRE(postbag_app_open_file(&app, file, &config.it) == POSTBAG_OK);
    run_command(app, "gw/gw1/cmd/link/ping");
    run_command(app, "gw/gw1/cmd/other");
    print_query(app->db, "SELECT payload AS reply FROM outbox WHERE seq = 1");
    print_query(app->db, "SELECT json_extract(headers, '$.reason') AS reason"
                         " FROM outbox WHERE seq = 2");
    REQUIRE(postbag_app_close(app, 0) == POSTBAG_EAGAIN);
    return 0;
}
