/* SPDX-License-Identifier: MIT */
/* Helpers for the firmware's transactions.  Each function returns 0 on success.
 * Threads share one writer, so they may run SQL and put messages only between
 * postbag_begin() and db_end(). */
#ifndef FIRMWARE_DB_H
#define FIRMWARE_DB_H

#include <postbag/postbag.h>
#include <sqlite3.h>

struct db_value {
    enum { DB_IS_END, DB_IS_TEXT, DB_IS_NUMBER } kind;
    const char *text;
    double number;
};

/* The values for ?1, ?2 and so on: DB_VALUES(DB_TEXT(name), DB_NUMBER(5)).
 * Always pass a command's text like this, and never paste it into SQL. */
#define DB_VALUES(...) \
    ((const struct db_value[]){__VA_ARGS__, {.kind = DB_IS_END}})
#define DB_TEXT(x) ((struct db_value){.kind = DB_IS_TEXT, .text = (x)})
#define DB_NUMBER(x) ((struct db_value){.kind = DB_IS_NUMBER, .number = (x)})

/* Runs one statement.  `values` and `result` may be NULL.  *result gets the first
 * column of the first row, or NULL if there is none.  Free it with sqlite3_free(),
 * also after a failure. */
int db_run(struct postbag_writer *w, const char *sql,
    const struct db_value *values, char **result);

/* Queues `json` on gw/DEVICE/SUBTOPIC.  `m` has the other fields, such as the
 * priority. */
int db_put(struct postbag_writer *w, const char *device, const char *subtopic,
    const char *json, struct postbag_message m);

/* Commits, or rolls back if `failed` is nonzero.  Logs the cause of a failure. */
int db_end(struct postbag_writer *w, int failed);

#endif
