/* SPDX-License-Identifier: MIT */
#include "sensors.h"

#include <math.h>

#include "db.h"
#include "settings.h"

/* Each statement changes the state and returns the message, if there is a change. */
static const char record_sql[] =
    "INSERT INTO reading(sensor, value) VALUES (?1, round(?2, 2))"
    " ON CONFLICT DO UPDATE SET value = excluded.value"
    " RETURNING json_object('sensor', ?1, 'value', round(?2, 2))";
static const char raise_sql[] =
    "INSERT OR IGNORE INTO alarm(sensor) VALUES (?1) RETURNING"
    " json_object('sensor', ?1, 'value', round(?2, 2), 'alarm', 'raised')";
static const char clear_sql[] =
    "DELETE FROM alarm WHERE sensor = ?1 RETURNING"
    " json_object('sensor', ?1, 'value', round(?2, 2), 'alarm', 'cleared')";
static const char raise_unsent_sql[] =
    "INSERT OR IGNORE INTO alarm(sensor)"
    " SELECT sensor FROM unsent_alarm WHERE sensor = ?1 RETURNING"
    " json_object('sensor', ?1, 'value',"
    "  (SELECT value FROM unsent_alarm WHERE sensor = ?1), 'alarm', 'raised')";

static const char keep_sql[] =
    "INSERT OR IGNORE INTO unsent_alarm(sensor, value)"
    " VALUES (?1, round(?2, 2))";

int sensor_record(struct postbag_writer *w, const char *device,
    const struct sensor *s, double value)
{
    /* JSON has no infinity.  SQLite turns NAN into null. */
    const struct db_value *values = DB_VALUES(
        DB_TEXT(s->name), DB_NUMBER(isfinite(value) ? value : (double)NAN));
    const struct postbag_message bulk = {.priority = 0};
    char *json = NULL;
    int failed = postbag_begin(w) || db_run(w, record_sql, values, &json) ||
                 db_put(w, device, "data/reading", json, bulk);

    sqlite3_free(json);
    return db_end(w, failed);
}

/* Raises the sensor's unsent alarm, if it has one, and forgets it. */
static int raise_unsent(
    struct postbag_writer *w, const struct sensor *s, char **json)
{
    const struct db_value *name = DB_VALUES(DB_TEXT(s->name));

    return db_run(w, raise_unsent_sql, name, json) ||
           db_run(w, "DELETE FROM unsent_alarm WHERE sensor = ?1", name, NULL);
}

int sensor_check_alarm(struct postbag_writer *w, const char *device,
    const struct sensor *s, double value)
{
    const struct db_value *values =
        DB_VALUES(DB_TEXT(s->name), DB_NUMBER(value));
    /* Priority 1 overtakes a backlog.  The key keeps a sensor's alarms in order. */
    const struct postbag_message urgent = {.priority = 1, .key = s->name};
    char *json = NULL;
    int limit = 0;

    if (!s->limit)
        return 0;
    int failed = postbag_begin(w) || settings_get(w, s->limit, &limit) ||
                 raise_unsent(w, s, &json);
    int may_change = !failed && !json && isfinite(value);
    int is_high = may_change && value > limit;

    if (is_high)
        failed = db_run(w, raise_sql, values, &json);
    else if (may_change && value <= limit - s->hysteresis)
        failed = db_run(w, clear_sql, values, &json);
    if (!failed && json)
        failed = db_put(w, device, "evt/alarm", json, urgent);
    int err = db_end(w, failed);

    /* The value may be normal again before the outbox has room. */
    if (err && is_high && json)
        (void)db_end(w, postbag_begin(w) || db_run(w, keep_sql, values, NULL));
    sqlite3_free(json);
    return err;
}
