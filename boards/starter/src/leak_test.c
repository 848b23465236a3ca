/* SPDX-License-Identifier: MIT */
#include "leak_test.h"

#include <math.h>
#include <postbag/inbox.h>
#include <stdlib.h>
#include <string.h>

#include "db.h"
#include "hardware.h"

static const char seconds_sql[] =
    "SELECT value FROM json_each(?1)"
    " WHERE key = 'seconds' AND type = 'integer' AND value BETWEEN 1 AND 60";
static const char store_sql[] =
    "INSERT INTO leak_test(id, lost_litres) VALUES (1, litres(?1))"
    " ON CONFLICT DO UPDATE SET lost_litres = excluded.lost_litres"
    " RETURNING json_object('lost_litres', litres(?1))";

enum postbag_outcome leak_test_run(void *ctx, const struct postbag_command *cmd)
{
    struct leak_test *test = ctx;
    char *text = NULL;
    int failed = db_read_arguments(cmd, seconds_sql, &text);
    int seconds = text ? (int)strtol(text, NULL, 10) : 0;

    sqlite3_free(text);
    if (failed)
        return POSTBAG_RETRY;
    if (seconds == 0)
        return postbag_reject(cmd, "seconds must be an integer from 1 to 60");
    test->lost_percent = hardware_measure_loss(seconds);
    if (!isfinite(test->lost_percent))
        return postbag_reject(cmd, "the level sensor has failed");
    return POSTBAG_DONE;
}

enum postbag_outcome leak_test_handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct leak_test *test = ctx;
    char *json = NULL;
    int failed =
        db_run(w, store_sql, DB_VALUES(DB_NUMBER(test->lost_percent)), &json);
    const struct postbag_message reply = {.struct_size = sizeof(reply),
        .payload = json,
        .payload_len = json ? strlen(json) : 0,
        .is_text = 1};

    /* The work is done, so neither a full outbox nor a forbidden response topic may
     * repeat it. */
    if (!failed && cmd->response_topic) {
        int err = postbag_reply_or_keep(w, cmd, &reply);

        failed = err && err != POSTBAG_EREFUSED;
    }
    sqlite3_free(json);
    return failed ? POSTBAG_RETRY : POSTBAG_DONE;
}
