/* SPDX-License-Identifier: MIT */
/* Firmware with a slow command.  "leak_test" watches a tank for {"seconds":30} and
 * replies with the loss, while "ping" is still answered at once.  Copy it for a
 * download, or for other work that may be repeated: after a kill, it runs again.
 * Send it with "--key leak_test", or the back end makes other commands wait for it.
 * For a motor or a lock, see "Actions" in docs/commands.md.
 * Argument: a configuration file from postbag setup. */
#define _POSIX_C_SOURCE 200809L
#include <postbag/app.h>
#include <postbag/inbox.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define LEAK_TEST "leak_test"

/* The slow part and the handler run in turn on one thread, so this has no lock. */
struct leak_test {
    int lost_litres;
};

/* A mock of the driver, for a tank that loses two litres a second. */
static int measure_loss(int seconds)
{
    (void)fprintf(stderr, "measuring for %d s\n", seconds);
    (void)nanosleep(&(struct timespec){.tv_sec = seconds}, NULL);
    return 2 * seconds;
}

/* On MQTT 3.1.1, the payload is a CloudEvent with the arguments in its member `data`.
 * char(65279) is a byte order mark. */
static const char seconds_sql[] =
    "SELECT value FROM (SELECT ltrim(?1, char(65279)) AS payload),"
    " json_each(iif(json_type(payload, '$.specversion') IS NULL, payload,"
    "  ltrim(json_extract(payload, '$.data'), char(65279))))"
    " WHERE key = 'seconds' AND type = 'integer' AND value BETWEEN 1 AND 60";

/* The slow part has no writer for postbag_arguments(), so it parses the payload
 * itself.  Returns 0 if the argument is invalid, and -1 if memory ran out. */
static int read_seconds(const struct postbag_command *cmd)
{
    sqlite3 *db = NULL;
    sqlite3_stmt *s = NULL;
    int failed = sqlite3_open(":memory:", &db) ||
                 sqlite3_prepare_v2(db, seconds_sql, -1, &s, NULL) ||
                 sqlite3_bind_text(
                     s, 1, cmd->payload, (int)cmd->payload_len, SQLITE_STATIC);
    int seconds =
        !failed && sqlite3_step(s) == SQLITE_ROW ? sqlite3_column_int(s, 0) : 0;

    failed = sqlite3_finalize(s) == SQLITE_NOMEM || failed;
    (void)sqlite3_close(db);
    return failed ? -1 : seconds;
}

/* The slow part runs outside any transaction, and runs again after a power cut.
 * Limit its time, because a stop waits for it and a watchdog does not see it. */
static enum postbag_outcome run_test(
    void *ctx, const struct postbag_command *cmd)
{
    struct leak_test *test = ctx;
    int seconds = read_seconds(cmd);

    if (seconds < 0)
        return POSTBAG_RETRY;
    if (seconds == 0)
        return postbag_reject(cmd, "seconds must be an integer from 1 to 60");
    test->lost_litres = measure_loss(seconds);
    return POSTBAG_DONE;
}

/* Returns 0 on success. */
static int store(sqlite3 *db, const struct leak_test *test)
{
    const char *sql = "INSERT INTO leak_test(id, lost_litres) VALUES (1, ?1)"
                      " ON CONFLICT DO UPDATE SET lost_litres = ?1";
    sqlite3_stmt *s = NULL;
    int failed = sqlite3_prepare_v2(db, sql, -1, &s, NULL) ||
                 sqlite3_bind_int(s, 1, test->lost_litres) ||
                 sqlite3_step(s) != SQLITE_DONE;

    return sqlite3_finalize(s) || failed;
}

/* The handler then stores the result and replies, in one transaction. */
static enum postbag_outcome finish_test(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct leak_test *test = ctx;
    char json[48];

    (void)snprintf(
        json, sizeof(json), "{\"lost_litres\":%d}", test->lost_litres);
    const struct postbag_message reply = {.struct_size = sizeof(reply),
        .payload = json,
        .payload_len = strlen(json),
        .is_text = 1};

    if (store(postbag_writer_db(w), test))
        return POSTBAG_RETRY;
    /* The work is done, so a full outbox must not repeat it. */
    int err = cmd->response_topic ? postbag_reply_or_keep(w, cmd, &reply) : 0;

    return err ? POSTBAG_RETRY : POSTBAG_DONE;
}

/* Gives the slow command its own consumer and thread. */
static int add_leak_test(struct postbag_app *app)
{
    static struct leak_test test;
    /* The priority is as in the file's [consumer commands]. */
    const struct postbag_consumer_options options = {
        .struct_size = sizeof(options), .reply_priority = 1};
    char topic[300];

    (void)snprintf(topic, sizeof(topic), "gw/%s/cmd/" LEAK_TEST, app->device);
    int err = postbag_on_slow(
        app->engine, LEAK_TEST, topic, run_test, finish_test, &test);

    return err ? err : postbag_on_options(app->engine, LEAK_TEST, &options);
}

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    if (strcmp(cmd->name, "ping") == 0)
        return postbag_reply_text(w, cmd, "pong");
    return postbag_reject(cmd, "unknown command");
}

static int setup(void *ctx, struct postbag_app *app)
{
    if (sqlite3_exec(app->db,
            "CREATE TABLE IF NOT EXISTS"
            " leak_test(id INTEGER PRIMARY KEY, lost_litres REAL)",
            NULL, NULL, NULL))
        return POSTBAG_EIO;
    int err = postbag_app_on(app, "commands", on_command, ctx);

    return err ? err : add_leak_test(app);
}

int main(int argc, char **argv)
{
    const char *path = argc > 1 ? argv[1] : "/etc/postbag/gateway.ini";
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    const int handled[] = {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2};
    struct postbag_app *app;
    sigset_t signals;
    int received = 0;

    /* New threads inherit the mask, so no signal cuts a measurement short. */
    (void)sigemptyset(&signals);
    for (size_t i = 0; i < sizeof(handled) / sizeof(handled[0]); i++)
        (void)sigaddset(&signals, handled[i]);
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread runs yet */
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);
    if (postbag_app_open_file(&app, path, &config))
        return 1;
    while (received != SIGTERM && received != SIGINT) {
        received = sigwaitinfo(&signals, NULL);
        if (received == SIGHUP) /* a certificate or password was renewed */
            postbag_reconnect(app->engine);
        if (received == SIGUSR1 || received == SIGUSR2) /* network up, down */
            postbag_link_hint(app->engine, received == SIGUSR1);
    }
    int err = postbag_app_close(app, 3000);

    /* A stop has not failed because messages are still queued, or were refused. */
    return err && err != POSTBAG_EAGAIN && err != POSTBAG_EREFUSED;
}
