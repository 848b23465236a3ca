/* SPDX-License-Identifier: MIT */
/* Firmware that receives its settings from the back end and stores them.
 * It needs SQLite 3.38.  Argument: a configuration file from postbag setup. */
#include <postbag/app.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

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
/* The JSON path of the settings in the payload ?1.  On MQTT 3.1.1, the payload is
 * a CloudEvent, and the settings are inside its member "data". */
#define VALUES "iif(?1->'data' IS NULL, '$.values', '$.data.values')"
#define GIVEN \
    "WITH given(name, value) AS (SELECT key, iif(type = 'null', NULL," \
    " ifnull(?1->fullkey, 'null')) FROM json_each(?1, " VALUES ")) "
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

static volatile sig_atomic_t must_stop;

static void on_signal(int number)
{
    must_stop = number;
}

/* Runs a statement, with the command's payload as ?1.  Copies the statement's
 * result, if any, to *text; free it with sqlite3_free().  Returns 0 on success. */
static int run(sqlite3 *db, const char *sql, const struct postbag_command *cmd,
    char **text)
{
    sqlite3_stmt *s = NULL;
    int failed = sqlite3_prepare_v2(db, sql, -1, &s, NULL) ||
                 (cmd && sqlite3_bind_text(s, 1, cmd->payload,
                             (int)cmd->payload_len, SQLITE_STATIC));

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
    const char *name = strstr(cmd->topic, "/cmd/settings");
    char *reply = NULL;

    (void)ctx;
    if (!name || strcmp(name, "/cmd/settings") != 0)
        return POSTBAG_REJECT;
    int failed = run(db, GIVEN REMOVE, cmd, NULL) ||
                 run(db, GIVEN STORE, cmd, NULL) ||
                 run(db, GIVEN REPLY, cmd, &reply);
    if (failed && sqlite3_errcode(db) == SQLITE_ERROR)
        return POSTBAG_REJECT; /* the payload is not JSON */
    struct postbag_message m = {.struct_size = sizeof(m),
        .payload = reply,
        .payload_len = reply ? strlen(reply) : 0};
    failed = failed || (cmd->response_topic && postbag_reply(w, cmd, &m, NULL));
    sqlite3_free(reply);
    return failed ? POSTBAG_RETRY : POSTBAG_DONE;
}

/* Returns 0 on success. */
static int report(struct postbag_app *app)
{
    char topic[300];
    char *text = NULL;
    int failed = postbag_begin(app->writer) ||
                 run(app->db, "SELECT json_object(" HELD ")", NULL, &text);
    struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = text,
        .payload_len = text ? strlen(text) : 0,
        .coalesce = "settings",
        .priority = 1};

    (void)snprintf(topic, sizeof(topic), "gw/%s/postbag/settings", app->device);
    failed =
        postbag_end(app->writer, failed || postbag_put(app->writer, &m, NULL));
    if (failed)
        (void)fprintf(stderr, "%s\n", postbag_writer_fault(app->writer)->text);
    sqlite3_free(text);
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

int main(int argc, char **argv)
{
    const char *path = argc > 1 ? argv[1] : "/etc/postbag/gateway.ini";
    struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct postbag_app *app;

    (void)signal(SIGTERM, on_signal);
    if (postbag_app_open_file(&app, path, &config))
        return 1;
    for (unsigned left_s = 0; !must_stop; left_s--) {
        if (left_s == 0) /* at the start, and then once a day */
            left_s = report(app) ? 60 : 86400;
        (void)sleep(1);
    }
    return postbag_app_close(app, 10000) != POSTBAG_OK;
}
