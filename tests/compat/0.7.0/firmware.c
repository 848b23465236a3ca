/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.7.0 added.  It writes its configuration to
 * the file DB.ini.
 *
 *   BROKER=URI firmware DB    nothing must listen at that URI
 */
#include <postbag/admin.h>
#include <postbag/app.h>
#include <postbag/inbox.h>
#include <postbag/linux.h>
#include <pthread.h>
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
        "[consumer commands]\nfilter = gw/gw1/cmd/#\n"
        "[consumer postbag]\nfilter = gw/gw1/postbag/do/+\n",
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
    const char *arguments = postbag_arguments(w, cmd);

    (void)ctx;
    if (!arguments)
        return postbag_reject(cmd, "not JSON");
    return postbag_reply_text(w, cmd, arguments);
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

static void run_command(struct postbag_app *app, const char *consumer,
    const char *topic, const char *payload)
{
    struct postbag_writer *w = app->writer;
    int before = count_replies(app->db);
    GUARDED(postbag_command, cmd);

    cmd.it.consumer = consumer;
    cmd.it.topic = topic;
    cmd.it.payload = payload;
    cmd.it.payload_len = strlen(payload);
    cmd.it.response_topic = "replies/1";
    REQUIRE(postbag_end(w, postbag_begin(w) ||
                               postbag_inbox_add(w, &cmd.it, 0)) == POSTBAG_OK);
    while (count_replies(app->db) == before)
        (void)sqlite3_sleep(5);
}

static void *put_many(void *w)
{
    for (int i = 0; i < 10; i++)
        REQUIRE(postbag_end(w, postbag_begin(w) || postbag_put_text(w, "t",
                                                       "1")) == POSTBAG_OK);
    return NULL;
}

static void share_writer(struct postbag_app *app)
{
    pthread_t other;

    REQUIRE(pthread_create(&other, NULL, put_many, app->writer) == 0);
    (void)put_many(app->writer);
    REQUIRE(pthread_join(other, NULL) == 0);
    print_query(
        app->db, "SELECT count(*) AS shared FROM outbox WHERE topic = 't'");
}

static void answer_request(const char *db)
{
    char reply[POSTBAG_ANSWER_SIZE];
    struct postbag_admin *admin;
    struct postbag_fault why;
    GUARDED(postbag_admin_config, config);
    GUARDED(postbag_database, counts);
    GUARDED(postbag_command, request);

    config.it.db_path = db;
    config.it.port = postbag_linux_port();
    config.it.writable = 1;
    REQUIRE(postbag_admin_open(&admin, &config.it, &why) == POSTBAG_OK);
    REQUIRE(postbag_admin_database(admin, &counts.it) == POSTBAG_OK);
    REQUIRE(counts.guard[0] == GUARD);
    (void)printf("answered %d dead_requests %d\n",
        (int)counts.it.inbox_answered, (int)counts.it.inbox_dead_requests);
    request.it.consumer = "postbag";
    request.it.topic = "gw/gw1/postbag/do/dismiss";
    request.it.payload = "{}";
    request.it.payload_len = 2;
    REQUIRE(
        postbag_admin_answer(admin, NULL, &request.it, reply) == POSTBAG_OK);
    REQUIRE(strstr(reply, "\"dismissed\":1") != NULL);
    postbag_admin_close(admin);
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
    options.it.log = ignore_line;
    config.it.options = &options.it;
    config.it.setup = setup;
    REQUIRE(postbag_app_open_file(&app, file, &config.it) == POSTBAG_OK);
    run_command(app, "commands", "gw/gw1/cmd/dose", "{\"litres\":2}");
    run_command(app, "commands", "gw/gw1/cmd/dose", "text");
    run_command(app, "postbag", "gw/gw1/postbag/do/requeue", "{}");
    print_query(app->db, "SELECT payload AS reply FROM outbox WHERE seq = 1");
    print_query(app->db,
        "SELECT json_extract(CAST(payload AS TEXT), '$.requeued')"
        " AS requeued FROM outbox WHERE seq = 3");
    share_writer(app);
    REQUIRE(postbag_app_close(app, 0) == POSTBAG_EAGAIN);
    answer_request(argv[1]);
    return 0;
}
