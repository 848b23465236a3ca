/* SPDX-License-Identifier: MIT */
/* Firmware that sends readings and alarms, and handles the command "dose".
 * Argument: a configuration file from postbag setup. */
#define _POSIX_C_SOURCE 200809L
#include <postbag/app.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* Runs `sql` with `text` bound to ?1.  Returns 0 on success. */
static int run(sqlite3 *db, const char *sql, const char *text)
{
    sqlite3_stmt *s = NULL;
    int failed = sqlite3_prepare_v2(db, sql, -1, &s, NULL) ||
                 sqlite3_bind_text(s, 1, text, -1, SQLITE_STATIC) ||
                 sqlite3_step(s) != SQLITE_DONE;

    return sqlite3_finalize(s) || failed;
}

/* Stores a row and its message, or neither.  Returns 0 on success. */
static int report(struct postbag_app *app, const char *sql,
    const char *subtopic, unsigned priority, unsigned level)
{
    char topic[300];
    char text[16];

    (void)snprintf(topic, sizeof(topic), "gw/%s/%s", app->device, subtopic);
    (void)snprintf(text, sizeof(text), "%u", level);
    struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = text,
        .payload_len = strlen(text),
        .priority = priority};
    int failed = postbag_begin(app->writer) || run(app->db, sql, text) ||
                 postbag_put(app->writer, &m, NULL);
    int err = postbag_end(app->writer, failed);

    if (err)
        (void)fprintf(stderr, "%s\n", postbag_writer_fault(app->writer)->text);
    return err;
}

/* Inserts a row into the table `dose` if the arguments ?1 are like {"litres":5}. */
static const char dose[] =
    "INSERT INTO dose SELECT value FROM json_each(?1)"
    " WHERE key = 'litres' AND type IN ('integer', 'real')"
    " AND value BETWEEN 0.1 AND 100 LIMIT 1";

/* The row, the reply and the mark "done" commit together, once.  A handler must not move
 * hardware: for a real pump, see postbag_app_on_action(). */
static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    sqlite3 *db = postbag_writer_db(w);

    (void)ctx;
    if (strcmp(cmd->name, "dose") != 0)
        return postbag_reject(cmd, "unknown command");
    if (run(db, dose, postbag_arguments(w, cmd)))
        return POSTBAG_RETRY;
    if (sqlite3_changes(db) == 0)
        return postbag_reject(cmd, "litres must be 0.1 to 100");
    return postbag_reply_text(w, cmd, "dosed");
}

static int setup(void *ctx, struct postbag_app *app)
{
    if (sqlite3_exec(app->db,
            "CREATE TABLE IF NOT EXISTS reading(level INTEGER);"
            "CREATE TABLE IF NOT EXISTS alarm(level INTEGER);"
            "CREATE TABLE IF NOT EXISTS dose(litres REAL)",
            NULL, NULL, NULL))
        return POSTBAG_EIO;
    return postbag_app_on(app, "commands", on_command, ctx);
}

static sigset_t signals;

/* Call this before any thread starts, so that only pause_for() gets them. */
static void block_signals(void)
{
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);
    (void)sigaddset(&signals, SIGHUP);
    (void)sigaddset(&signals, SIGUSR1);
    (void)sigaddset(&signals, SIGUSR2);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread runs yet */
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);
}

/* Waits for `seconds` or a signal.  Returns nonzero if the program must stop. */
static int pause_for(struct postbag_app *app, time_t seconds)
{
    const struct timespec timeout = {.tv_sec = seconds};
    int received = sigtimedwait(&signals, NULL, &timeout);

    if (received == SIGHUP) /* a certificate or password was renewed */
        postbag_reconnect(app->engine);
    if (received == SIGUSR1 || received == SIGUSR2) /* network up, down */
        postbag_link_hint(app->engine, received == SIGUSR1);
    return received == SIGTERM || received == SIGINT;
}

int main(int argc, char **argv)
{
    const char *path = argc > 1 ? argv[1] : "/etc/postbag/gateway.ini";
    struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct postbag_app *app;
    int must_stop = 0;
    int is_alarm_due = 0;

    block_signals();
    if (postbag_app_open_file(&app, path, &config))
        return 1;
    for (unsigned i = 0; !must_stop; i++) {
        unsigned level = 100 - i % 5 * 10; /* in place of a sensor */

        (void)report(
            app, "INSERT INTO reading VALUES (?1)", "data/level", 0, level);
        /* Priority 1 overtakes a backlog.  If the outbox is full, try again. */
        if (level == 100 || is_alarm_due)
            is_alarm_due = report(app, "INSERT INTO alarm VALUES (?1)",
                               "evt/full", 1, 100) != 0;
        must_stop = pause_for(app, 2);
    }
    return postbag_app_close(app, 10000) != POSTBAG_OK;
}
