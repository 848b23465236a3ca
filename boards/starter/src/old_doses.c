/* SPDX-License-Identifier: MIT */
#include "old_doses.h"

#include "db.h"

static const char take_sql[] =
    "DELETE FROM dose WHERE number = (SELECT min(number) FROM dose)"
    " RETURNING json_object('command', command, 'litres', litres, 'result',"
    "  CASE state WHEN 'waiting' THEN 'not started'"
    "  WHEN 'begun' THEN 'interrupted' ELSE state END)";
/* With these headers, the back end sets the command's state from the result. */
static const char headers_sql[] =
    "SELECT json_object('causationid', json_extract(?1, '$.command'),"
    " 'commandresult', json_extract(?1, '$.result'))";

int old_doses_report(struct postbag_writer *w, const char *device)
{
    int err = 0;

    for (int has_row = 1; has_row && !err;) {
        char *json = NULL;
        char *headers = NULL;
        int failed = postbag_begin(w) || db_run(w, take_sql, NULL, &json);

        if (!failed && json)
            failed =
                db_run(w, headers_sql, DB_VALUES(DB_TEXT(json)), &headers) ||
                db_put(w, device, "evt/dose", json,
                    (struct postbag_message){
                        .priority = 1, .headers = headers});
        err = db_end(w, failed);
        has_row = json != NULL;
        sqlite3_free(headers);
        sqlite3_free(json);
    }
    return err;
}
