/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.5.0 added.  It writes its configuration to
 * the file DB.ini.
 *
 *   BROKER=URI firmware DB    nothing must listen at that URI
 */
#include <postbag/admin.h>
#include <postbag/app.h>
#include <postbag/inbox.h>
#include <postbag/linux.h>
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

static void require(int holds, const char *what)
{
    if (holds)
        return;
    (void)fprintf(stderr, "failed: %s\n", what);
    abort();
}

/* ---- The port ---------------------------------------------------------- */

static int file_size(void *ctx, const char *file, int64_t *out)
{
    REQUIRE(file != NULL && out != NULL);
    return postbag_linux_port()->file_size(ctx, file, out);
}

static void prepare_shm(void *ctx, const char *file, int is_unused)
{
    REQUIRE(file != NULL);
    postbag_linux_port()->prepare_shm(ctx, file, is_unused);
}

static void init_port(void)
{
    static struct {
        struct postbag_port port;
        unsigned char guard[GUARD_BYTES];
    } table;

    /* A program that copies this table must get the size that it knows. */
    REQUIRE(postbag_linux_port()->struct_size == sizeof(struct postbag_port));
    table.port = *postbag_linux_port();
    REQUIRE(table.port.file_size != NULL && table.port.prepare_shm != NULL);
    table.port.file_size = file_size;
    table.port.prepare_shm = prepare_shm;
    memset(table.guard, GUARD, sizeof(table.guard));
    port = &table.port;
}

/* ---- The application --------------------------------------------------- */

static void write_file(const char *file, const char *uri)
{
    FILE *to = fopen(file, "w");

    REQUIRE(to != NULL);
    (void)fprintf(to,
        "[postbag]\ndb = %s\nrun_dir = none\nreply_topics = replies/#\n"
        "[mqtt]\nuri = %s\nclient_id = gw1\n"
        "[consumer echo]\nfilter = cmd/echo\n"
        "[consumer valve]\nfilter = cmd/valve\n"
        "[consumer other]\nfilter = cmd/other\n",
        path, uri);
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

static enum postbag_outcome echo(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    GUARDED(postbag_message, reply);

    REQUIRE(ctx == &path);
    reply.it.payload = cmd->payload;
    reply.it.payload_len = cmd->payload_len;
    REQUIRE(postbag_reply(w, cmd, &reply.it, NULL) == POSTBAG_OK);
    return POSTBAG_DONE;
}

static int setup(void *ctx, struct postbag_app *app)
{
    (void)ctx;
    REQUIRE(postbag_consumer_count(app->engine) == 0);
    REQUIRE(postbag_app_on(app, "echo", echo, &path) == POSTBAG_OK);
    REQUIRE(postbag_app_on(app, "valve", NULL, NULL) == POSTBAG_OK);
    REQUIRE(postbag_app_on(app, "absent", NULL, NULL) == POSTBAG_ENOTFOUND);
    return sqlite3_exec(app->db, "CREATE TABLE door(state)", NULL, NULL, NULL);
}

static struct postbag_app *open_app(const char *file)
{
    struct postbag_app *app;
    GUARDED(postbag_app_config, config);
    GUARDED(postbag_config, options);

    options.it.port = port;
    options.it.log = ignore_line;
    config.it.options = &options.it;
    config.it.setup = setup;
    REQUIRE(postbag_app_open_file(&app, "/nonexistent/gw.ini", &config.it) ==
            POSTBAG_ENOTFOUND);
    REQUIRE(postbag_app_open_file(&app, file, &config.it) == POSTBAG_OK);
    REQUIRE(app->struct_size >= sizeof(*app));
    REQUIRE(postbag_app_on(app, "other", NULL, NULL) == POSTBAG_ESTATE);
    return app;
}

static int store(struct postbag_app *app, const char *topic)
{
    struct postbag_writer *w = app->writer;

    return postbag_end(
        w, postbag_begin(w) ||
               sqlite3_exec(app->db, "INSERT INTO door VALUES ('open')", NULL,
                   NULL, NULL) ||
               postbag_put_text(w, topic, "open"));
}

static int is_answered(sqlite3 *db)
{
    sqlite3_stmt *s;
    int result;

    REQUIRE(sqlite3_prepare_v2(db, "SELECT 1 FROM inbox WHERE state = 'done'",
                -1, &s, NULL) == SQLITE_OK);
    result = sqlite3_step(s);
    (void)sqlite3_finalize(s);
    return result == SQLITE_ROW;
}

static void run_command(struct postbag_app *app)
{
    struct postbag_writer *w = app->writer;
    GUARDED(postbag_command, cmd);

    cmd.it.consumer = "echo";
    cmd.it.topic = "cmd/echo";
    cmd.it.payload = "ping";
    cmd.it.payload_len = 4;
    cmd.it.response_topic = "replies/1";
    REQUIRE(postbag_end(w, postbag_begin(w) ||
                               postbag_inbox_add(w, &cmd.it, 0)) == POSTBAG_OK);
    while (!is_answered(app->db))
        (void)sqlite3_sleep(5);
    print_query(app->db,
        "SELECT payload AS reply FROM outbox WHERE topic = 'replies/1'");
}

static void discard_topic(void)
{
    struct postbag_admin *admin;
    int64_t count = -1;
    GUARDED(postbag_admin_config, config);

    config.it.db_path = path;
    config.it.port = port;
    config.it.writable = 1;
    REQUIRE(postbag_admin_open(&admin, &config.it, NULL) == POSTBAG_OK);
    REQUIRE(postbag_admin_discard_topic(admin, "main", "evt/#", NULL) ==
            POSTBAG_EINVAL);
    /* No broker has refused the topic, so its pending message stays. */
    REQUIRE(postbag_admin_discard_topic(admin, "main", "evt/", &count) ==
            POSTBAG_OK);
    (void)printf("discarded %d\n", (int)count);
    postbag_admin_close(admin);
}

int main(int argc, char **argv)
{
    const char *uri = getenv("BROKER");
    struct postbag_app *app;
    char file[4096];

    REQUIRE(argc == 2 && uri != NULL);
    path = argv[1];
    (void)snprintf(file, sizeof(file), "%s.ini", path);
    write_file(file, uri);
    init_port();
    app = open_app(file);
    (void)printf("device %s consumers %d\n", app->device,
        (int)postbag_consumer_count(app->engine));
    REQUIRE(store(app, "evt/#") == POSTBAG_EINVAL);
    REQUIRE(store(app, "evt/door") == POSTBAG_OK);
    print_query(app->db, "SELECT count(*) AS doors FROM door");
    run_command(app);
    REQUIRE(postbag_app_close(app, 0) == POSTBAG_EAGAIN);
    discard_topic();
    return 0;
}
