/* SPDX-License-Identifier: MIT */
#include <postbag/app.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static volatile sig_atomic_t must_stop;

static void on_signal(int number)
{
    must_stop = number;
}

/* Stores a row and its message, or neither. */
static void report(struct postbag_app *app, const char *table,
    const char *subtopic, unsigned priority, unsigned level)
{
    char sql[80];
    char topic[300];
    char text[16];

    (void)snprintf(
        sql, sizeof(sql), "INSERT INTO %s VALUES (%u)", table, level);
    (void)snprintf(topic, sizeof(topic), "gw/%s/%s", app->device, subtopic);
    (void)snprintf(text, sizeof(text), "%u", level);
    struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = text,
        .payload_len = strlen(text),
        .priority = priority};
    int failed = postbag_begin(app->writer) ||
                 sqlite3_exec(app->db, sql, NULL, NULL, NULL) ||
                 postbag_put(app->writer, &m, NULL);
    if (postbag_end(app->writer, failed))
        (void)fprintf(stderr, "%s\n", postbag_writer_fault(app->writer)->text);
}

/* The row, the reply and the mark "done" commit together, once. */
static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const char *name = strstr(cmd->topic, "/cmd/");
    struct postbag_message reply = {.struct_size = sizeof(reply),
        .payload = "opened",
        .payload_len = strlen("opened")};

    (void)ctx;
    if (name == NULL || strcmp(name, "/cmd/open") != 0)
        return POSTBAG_REJECT;
    if (sqlite3_exec(postbag_writer_db(w),
            "INSERT INTO valve VALUES (datetime())", NULL, NULL, NULL))
        return POSTBAG_RETRY;
    int err = cmd->response_topic ? postbag_reply(w, cmd, &reply, NULL) : 0;
    if (err == POSTBAG_EREFUSED) /* the topic is not in reply_topics */
        return POSTBAG_REJECT;
    return err ? POSTBAG_RETRY : POSTBAG_DONE;
}

static int setup(void *ctx, struct postbag_app *app)
{
    if (sqlite3_exec(app->db,
            "CREATE TABLE IF NOT EXISTS reading(level);"
            "CREATE TABLE IF NOT EXISTS alarm(level);"
            "CREATE TABLE IF NOT EXISTS valve(opened_at)",
            NULL, NULL, NULL))
        return POSTBAG_EIO;
    return postbag_app_on(app, "commands", on_command, ctx);
}

int main(int argc, char **argv)
{
    const char *path = argc > 1 ? argv[1] : "/etc/postbag/gateway.ini";
    struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct postbag_app *app;

    (void)signal(SIGTERM, on_signal);
    if (postbag_app_open_file(&app, path, &config))
        return 1;
    for (unsigned i = 0; !must_stop; i++) {
        unsigned level = 100 - i % 5 * 10; /* in place of a sensor */

        report(app, "reading", "data/level", 0, level);
        if (level == 100) /* priority 1 overtakes a backlog */
            report(app, "alarm", "evt/full", 1, level);
        (void)sleep(2);
    }
    return postbag_app_close(app, 10000) != POSTBAG_OK;
}
