/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.10.0 added: live values, and the time for
 * which a command remains valid.
 *
 *   BROKER=URI firmware DB    nothing must listen at that URI
 */
#include <postbag/app.h>
#include <postbag/inbox.h>
#include <postbag/stats.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

#define REQUIRE(condition) require(condition, #condition)

enum { TTL_MS = 3600000 };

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
        "[postbag]\ndb = %s\nrun_dir = none\n"
        "[mqtt]\nuri = %s\nclient_id = gw1\n"
        "[consumer commands]\nfilter = gw/gw1/cmd/#\n",
        db, uri);
    REQUIRE(fclose(to) == 0);
}

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    REQUIRE(cmd->expires_in_ms <= TTL_MS);
    (void)puts(cmd->expires_in_ms ? "expires within its ttl" : "never expires");
    return POSTBAG_DONE;
}

static int setup(void *ctx, struct postbag_app *app)
{
    return postbag_app_on(app, "commands", on_command, ctx);
}

static int is_busy(sqlite3 *db)
{
    sqlite3_stmt *s;
    int rc;

    REQUIRE(sqlite3_prepare_v2(db, "SELECT 1 FROM inbox WHERE state <> 'done'",
                -1, &s, NULL) == SQLITE_OK);
    rc = sqlite3_step(s);
    (void)sqlite3_finalize(s);
    return rc != SQLITE_DONE;
}

static void handle(struct postbag_app *app, const char *payload, int64_t ttl_ms)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .consumer = "commands",
        .topic = "gw/gw1/cmd/dose",
        .payload = payload,
        .payload_len = 1};
    struct postbag_writer *w = app->writer;

    REQUIRE(postbag_end(w, postbag_begin(w) || postbag_inbox_add(w, &cmd,
                                                   ttl_ms)) == POSTBAG_OK);
    while (is_busy(app->db))
        (void)sqlite3_sleep(5);
}

int main(int argc, char **argv)
{
    const char *uri = getenv("BROKER");
    struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct postbag_message value = {.struct_size = sizeof(value),
        .topic = "live/gw1/power",
        .payload = "7",
        .payload_len = 1};
    struct postbag_stats stats = {.struct_size = sizeof(stats)};
    struct postbag_app *app;
    char file[4096];

    REQUIRE(argc == 2 && uri != NULL);
    (void)snprintf(file, sizeof(file), "%s.ini", argv[1]);
    write_file(file, argv[1], uri);
    REQUIRE(postbag_app_open_file(&app, file, &config) == POSTBAG_OK);
    handle(app, "1", 0);
    handle(app, "2", TTL_MS);
    REQUIRE(postbag_publish_live(app->engine, &value) == POSTBAG_ELINK);
    REQUIRE(postbag_stats(app->engine, &stats) == POSTBAG_OK);
    (void)printf("live_dropped %d\n", (int)stats.live_dropped.count);
    REQUIRE(postbag_app_close(app, 0) == POSTBAG_OK);
    return 0;
}
