/* SPDX-License-Identifier: MIT */
#include "db.h"

#include <stdio.h>
#include <string.h>

#include "uptime.h"

enum { LOG_PAUSE_S = 600, LOG_CAUSES = 16 };

int db_run(struct postbag_writer *w, const char *sql,
    const struct db_value *values, char **result)
{
    sqlite3_stmt *s = NULL;
    int failed = sqlite3_prepare_v2(postbag_writer_db(w), sql, -1, &s, NULL);

    if (result)
        *result = NULL;
    for (int i = 0; !failed && values && values[i].kind != DB_IS_END; i++)
        if (values[i].kind == DB_IS_TEXT)
            failed =
                sqlite3_bind_text(s, i + 1, values[i].text, -1, SQLITE_STATIC);
        else if (values[i].kind == DB_IS_INTEGER)
            failed = sqlite3_bind_int64(s, i + 1, values[i].integer);
        else
            failed = sqlite3_bind_double(s, i + 1, values[i].real);
    if (!failed && sqlite3_step(s) == SQLITE_ROW && result &&
        sqlite3_column_type(s, 0) != SQLITE_NULL) {
        const unsigned char *text = sqlite3_column_text(s, 0);

        *result = text ? sqlite3_mprintf("%s", text) : NULL;
        failed = !*result;
    }
    return sqlite3_finalize(s) || failed; /* it returns a failed step's error */
}

int db_put(struct postbag_writer *w, const char *device, const char *subtopic,
    const char *json, struct postbag_message m)
{
    char *topic = sqlite3_mprintf("gw/%s/%s", device, subtopic);

    m.struct_size = sizeof(m);
    m.topic = topic;
    m.payload = json;
    m.payload_len = json ? strlen(json) : 0;
    m.content_type = "application/json";
    int err = topic ? postbag_put(w, &m, NULL) : POSTBAG_ENOMEM;

    sqlite3_free(topic);
    return err;
}

/* The outbox can be full for weeks, and a line a second would wear the flash.
 * Texts that differ only in their numbers have the same cause. */
static void log_cause(const char *text)
{
    static _Thread_local struct {
        uint32_t hash;
        time_t quiet_until;
    } logged[LOG_CAUSES];
    const time_t now = uptime_s();
    uint32_t hash = 0;
    int unused = -1;

    for (const char *c = text; *c; c++)
        if (*c < '0' || *c > '9')
            hash = hash * 31 + (unsigned char)*c;
    for (int i = 0; i < LOG_CAUSES; i++)
        if (now >= logged[i].quiet_until)
            unused = i;
        else if (logged[i].hash == hash)
            return;
    if (unused < 0)
        return;
    logged[unused].hash = hash;
    logged[unused].quiet_until = now + LOG_PAUSE_S;
    (void)fprintf(stderr, "cannot store: %s\n", text);
}

int db_end(struct postbag_writer *w, int failed)
{
    int err = postbag_end(w, failed);

    if (err)
        log_cause(postbag_writer_fault(w)->text);
    return err;
}
