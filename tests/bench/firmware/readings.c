/* SPDX-License-Identifier: MIT */
/*
 * The firmware whose flash wear is measured:  readings CONFIG [commands]
 *
 * Like the starter, it opens a configuration file and runs the relay as a thread.
 * For each line of input, it updates the table `state`, puts a message of 256 random
 * bytes in the same transaction, and prints a line.  With a second argument, it also
 * updates that table for each command, and replies.
 */
#include <postbag/app.h>
#include <sqlite3.h>
#include <stdio.h>

static int update_state(struct postbag_writer *w)
{
    return sqlite3_exec(postbag_writer_db(w),
        "UPDATE state SET readings = readings + 1", NULL, NULL, NULL);
}

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    return update_state(w) ? POSTBAG_RETRY : postbag_reply_text(w, cmd, "done");
}

static int set_up(void *ctx, struct postbag_app *app)
{
    return postbag_app_on(app, "commands", on_command, ctx);
}

static int store_reading(struct postbag_app *app)
{
    char topic[128];
    char payload[256];
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = payload,
        .payload_len = sizeof(payload)};

    (void)snprintf(topic, sizeof(topic), "gw/%s/evt/readings", app->device);
    sqlite3_randomness(sizeof(payload), payload);
    int failed = postbag_begin(app->writer) || update_state(app->writer) ||
                 postbag_put(app->writer, &m, NULL);
    return postbag_end(app->writer, failed);
}

int main(int argc, char **argv)
{
    struct postbag_app *app;
    char line[512];
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = set_up};

    if (argc < 2 ||
        postbag_app_open_file(&app, argv[1], argc > 2 ? &config : NULL))
        return 1;
    while (fgets(line, sizeof(line), stdin) != NULL) {
        if (store_reading(app)) {
            (void)fprintf(
                stderr, "%s\n", postbag_writer_fault(app->writer)->text);
            return 1;
        }
        (void)puts("committed");
        (void)fflush(stdout);
    }
    return postbag_app_close(app, 0) != POSTBAG_OK;
}
