/* SPDX-License-Identifier: MIT */
#include "settings.h"

#include <stdio.h>
#include <stdlib.h>

#include "db.h"

/* `held` has the stored values that are valid.  Another version of the firmware
 * may have stored others. */
#define WITH_HELD \
    "WITH rule(name, low, high, fallback) AS (VALUES " SETTINGS_RULES ")," \
    " held AS (SELECT name, value FROM setting JOIN rule USING (name)" \
    "  WHERE value BETWEEN low AND high) "

/* `given` has the values in the arguments ?1, each with any reason to refuse it. */
#define WITH_GIVEN \
    WITH_HELD \
    ", given(name, value, refusal) AS (SELECT key, value, CASE" \
    "  WHEN type = 'null' THEN NULL" \
    "  WHEN name IS NULL THEN 'unknown setting'" \
    "  WHEN type <> 'integer' OR value NOT BETWEEN low AND high" \
    "  THEN printf('must be an integer from %d to %d', low, high) END" \
    " FROM json_each(?1, '$.values') LEFT JOIN rule ON name = key) "

static const char get_sql[] = WITH_HELD
    "SELECT ifnull(value, fallback) FROM rule LEFT JOIN held USING (name)"
    " WHERE name = ?1";
static const char check_sql[] =
    "SELECT 1 WHERE json_type(?1, '$.values') = 'object'";
static const char remove_sql[] =
    WITH_GIVEN "DELETE FROM setting"
               " WHERE name IN (SELECT name FROM given WHERE value IS NULL)";
static const char store_sql[] =
    WITH_GIVEN "INSERT INTO setting(name, value) SELECT name, value FROM given"
               " WHERE value IS NOT NULL AND refusal IS NULL"
               " ON CONFLICT DO UPDATE SET value = excluded.value";
static const char reply_sql[] = WITH_GIVEN
    "SELECT json_object("
    " 'values', json((SELECT json_group_object(name, value) FROM held)),"
    " 'refused', json_group_object(name, refusal))"
    " FROM given WHERE refusal IS NOT NULL";
static const char report_sql[] = WITH_HELD
    "SELECT json_object('values', json_group_object(name, value)) FROM held";

int settings_get(struct postbag_writer *w, const char *name, int *value)
{
    char *text = NULL;
    int failed = db_run(w, get_sql, DB_VALUES(DB_TEXT(name)), &text);

    if (!failed && !text) { /* a mistake in the firmware */
        (void)fprintf(stderr, "SETTINGS_RULES lacks the setting %s\n", name);
        return 1;
    }
    if (!failed)
        *value = (int)strtol(text, NULL, 10);
    sqlite3_free(text);
    return failed;
}

enum postbag_outcome settings_handle(struct postbag_writer *w,
    const struct postbag_command *cmd, const char *arguments)
{
    const struct db_value *values = DB_VALUES(DB_TEXT(arguments));
    enum postbag_outcome outcome = POSTBAG_RETRY;
    char *is_document = NULL;
    char *reply = NULL;
    int failed = db_run(w, check_sql, values, &is_document);

    if (!failed && !is_document)
        outcome = postbag_reject(cmd, "not a settings document");
    else if (!failed && !db_run(w, remove_sql, values, NULL) &&
             !db_run(w, store_sql, values, NULL) &&
             !db_run(w, reply_sql, values, &reply))
        outcome = postbag_reply_text(w, cmd, reply);
    sqlite3_free(is_document);
    sqlite3_free(reply);
    return outcome;
}

int settings_report(struct postbag_writer *w, const char *device)
{
    /* A second broker does not get the report, unless it has replaced `main`. */
    const char *dest_sql = "SELECT name FROM outbox_dest WHERE name = 'main'";
    char *json = NULL;
    char *dest = NULL;
    int failed = postbag_begin(w) || db_run(w, report_sql, NULL, &json) ||
                 db_run(w, dest_sql, NULL, &dest);
    /* A newer report replaces one that is still unsent. */
    const struct postbag_message newest = {
        .dest = dest, .coalesce = "settings", .priority = 1};

    failed = failed || db_put(w, device, "postbag/settings", json, newest);
    sqlite3_free(json);
    sqlite3_free(dest);
    return db_end(w, failed);
}
