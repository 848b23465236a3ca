/* SPDX-License-Identifier: MIT */
/* Firmware that receives its settings from the back end and stores them.
 * It needs SQLite 3.38.  Argument: a configuration file from postbag setup. */
#define _POSIX_C_SOURCE 200809L
#include <postbag/app.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* SQL that checks the columns `name` and `value` (JSON).  It gives the reason to
 * refuse the setting, or NULL if the setting is valid.
 *
 * To read a setting, here with a default of 60, use:
 * SELECT ifnull((SELECT value->>'$' FROM setting WHERE name = ?), 60) */
#define REFUSAL \
    "CASE name WHEN 'interval_s' THEN iif(json_type(value) = 'integer'" \
    "  AND value->>'$' BETWEEN 1 AND 86400," \
    "  NULL, 'must be an integer from 1 to 86400')" \
    " WHEN 'label' THEN iif(json_type(value) = 'text'" \
    "  AND length(value->>'$') <= 64," \
    "  NULL, 'must be a text of up to 64 characters')" \
    " ELSE 'unknown setting' END"
#define IS_DOCUMENT "SELECT 1 WHERE json_type(?1, '$.values') = 'object'"
#define GIVEN \
    "WITH given(name, value) AS (SELECT key, iif(type = 'null', NULL," \
    " ifnull(?1->fullkey, 'null')) FROM json_each(?1, '$.values')) "
#define HELD \
    "'values', (SELECT json_group_object(name, json(value)) FROM setting" \
    " WHERE " REFUSAL " IS NULL)"
#define REMOVE \
    "DELETE FROM setting WHERE name IN (SELECT name FROM given" \
    " WHERE value IS NULL)"
#define STORE \
    "REPLACE INTO setting SELECT * FROM given" \
    " WHERE value IS NOT NULL AND " REFUSAL " IS NULL"
#define REPLY \
    "SELECT json_object(" HELD ", 'refused', json_group_object(name, reason))" \
    " FROM (SELECT name, " REFUSAL " AS reason FROM given" \
    " WHERE value IS NOT NULL) WHERE reason IS NOT NULL"
/* A second broker does not get the report, unless it has replaced `main`. */
#define OWN_BROKER "SELECT name FROM outbox_dest WHERE name = 'main'"

/* Runs a statement, with any `arguments` as ?1.  Copies the statement's
 * result, if any, to *text; free it with sqlite3_free().  Returns 0 on success. */
static int run(sqlite3 *db, const char *sql, const char *arguments, char **text)
{
    sqlite3_stmt *s = NULL;
    int failed =
        sqlite3_prepare_v2(db, sql, -1, &s, NULL) ||
        (arguments && sqlite3_bind_text(s, 1, arguments, -1, SQLITE_STATIC));

    if (!failed && sqlite3_step(s) == SQLITE_ROW && text) {
        const unsigned char *result = sqlite3_column_text(s, 0);

        *text = result ? sqlite3_mprintf("%s", result) : NULL;
        failed = !*text;
    }
    return sqlite3_finalize(s) || failed;
}

/* The values and the reply commit together. */
static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    sqlite3 *db = postbag_writer_db(w);
    const char *arguments = postbag_arguments(w, cmd); /* NULL unless JSON */
    enum postbag_outcome outcome = POSTBAG_RETRY;
    char *is_document = NULL;
    char *reply = NULL;

    (void)ctx;
    if (strcmp(cmd->name, "settings") != 0)
        return postbag_reject(cmd, "unknown command");
    int failed = run(db, IS_DOCUMENT, arguments, &is_document);

    if (!failed && !is_document)
        outcome = postbag_reject(cmd, "not a settings document");
    else if (!failed && !run(db, GIVEN REMOVE, arguments, NULL) &&
             !run(db, GIVEN STORE, arguments, NULL) &&
             !run(db, GIVEN REPLY, arguments, &reply))
        outcome = postbag_reply_text(w, cmd, reply);
    sqlite3_free(is_document);
    sqlite3_free(reply);
    return outcome;
}

/* Returns 0 on success. */
static int report(struct postbag_app *app)
{
    char topic[300];
    char *text = NULL;
    char *dest = NULL;
    int failed = postbag_begin(app->writer) ||
                 run(app->db, "SELECT json_object(" HELD ")", NULL, &text) ||
                 run(app->db, OWN_BROKER, NULL, &dest);
    struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = text,
        .payload_len = text ? strlen(text) : 0,
        .dest = dest,
        .coalesce = "settings",
        .priority = 1};

    (void)snprintf(topic, sizeof(topic), "gw/%s/postbag/settings", app->device);
    failed =
        postbag_end(app->writer, failed || postbag_put(app->writer, &m, NULL));
    if (failed)
        (void)fprintf(stderr, "%s\n", postbag_writer_fault(app->writer)->text);
    sqlite3_free(text);
    sqlite3_free(dest);
    return failed;
}

/* Creates the table of settings, and deletes any invalid values from it.  Another
 * firmware version, with other rules, may have stored such values.
 *
 * A setting whose name REFUSAL does not know is kept, because other code on this
 * gateway may have stored the setting for its own use. */
static int setup(void *ctx, struct postbag_app *app)
{
    if (sqlite3_exec(app->db,
            "CREATE TABLE IF NOT EXISTS setting(name TEXT PRIMARY KEY,"
            " value TEXT NOT NULL CHECK (json_valid(value)));"
            "DELETE FROM setting WHERE " REFUSAL " <> 'unknown setting'",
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

    block_signals();
    if (postbag_app_open_file(&app, path, &config))
        return 1;
    for (unsigned left_s = 0; !must_stop; left_s--) {
        if (left_s == 0) /* at the start, and then once a day */
            left_s = report(app) ? 60 : 86400;
        must_stop = pause_for(app, 1);
    }
    return postbag_app_close(app, 10000) != POSTBAG_OK;
}
