/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.9.1 changed: postbag_reply_text() keeps its
 * reply while the outbox is full, and an empty payload is not NULL.
 *
 *   BROKER=URI firmware DB    nothing must listen at that URI
 */
#include <postbag/app.h>
#include <postbag/inbox.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

#define REQUIRE(condition) require(condition, #condition)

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
        "max_rows = 1\n[mqtt]\nuri = %s\nclient_id = gw1\n"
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

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    REQUIRE(cmd->payload != NULL && cmd->payload_len == 0);
    return postbag_reply_text(w, cmd, "pong");
}

static int setup(void *ctx, struct postbag_app *app)
{
    return postbag_app_on(app, "commands", on_command, ctx);
}

static int is_done(sqlite3 *db)
{
    sqlite3_stmt *s;
    int rc;

    REQUIRE(sqlite3_prepare_v2(db, "SELECT 1 FROM inbox WHERE state = 'done'",
                -1, &s, NULL) == SQLITE_OK);
    rc = sqlite3_step(s);
    (void)sqlite3_finalize(s);
    return rc == SQLITE_ROW;
}

int main(int argc, char **argv)
{
    const char *uri = getenv("BROKER");
    struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .consumer = "commands",
        .topic = "gw/gw1/cmd/ping",
        .payload = "",
        .response_topic = "replies/1"};
    struct postbag_app *app;
    struct postbag_writer *w;
    char file[4096];

    REQUIRE(argc == 2 && uri != NULL);
    (void)snprintf(file, sizeof(file), "%s.ini", argv[1]);
    write_file(file, argv[1], uri);
    REQUIRE(postbag_app_open_file(&app, file, &config) == POSTBAG_OK);
    w = app->writer;
    REQUIRE(postbag_end(w, postbag_begin(w) ||
                               postbag_put_text(w, "t", "fills the outbox") ||
                               postbag_inbox_add(w, &cmd, 0)) == POSTBAG_OK);
    while (!is_done(app->db))
        (void)sqlite3_sleep(5);
    print_query(app->db, "SELECT payload AS queued FROM outbox");
    print_query(app->db, "SELECT payload AS kept FROM inbox_reply");
    REQUIRE(postbag_app_close(app, 0) == POSTBAG_EAGAIN);
    return 0;
}
