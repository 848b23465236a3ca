/* SPDX-License-Identifier: MIT */
/* Helpers for the firmware's transactions.  Each function returns 0 on success.
 * Threads share one writer, so they may run SQL and put messages only between
 * postbag_begin() and db_end(). */
#ifndef FIRMWARE_DB_H
#define FIRMWARE_DB_H

#include <postbag/postbag.h>
#include <sqlite3.h>

struct db_value {
    enum { DB_IS_END, DB_IS_TEXT, DB_IS_INTEGER, DB_IS_REAL } kind;
    const char *text;
    int64_t integer;
    double real;
};

static inline struct db_value db_integer(int64_t x)
{
    return (struct db_value){.kind = DB_IS_INTEGER, .integer = x};
}

static inline struct db_value db_real(double x)
{
    return (struct db_value){.kind = DB_IS_REAL, .real = x};
}

/* The values for ?1, ?2 and so on: DB_VALUES(DB_TEXT(name), DB_NUMBER(5)).
 * A number keeps its C type, so an integer appears in JSON as 5, and a double as 5.0.
 * Always pass a command's text like this, and never paste it into SQL. */
#define DB_VALUES(...) \
    ((const struct db_value[]){__VA_ARGS__, {.kind = DB_IS_END}})
#define DB_TEXT(x) ((struct db_value){.kind = DB_IS_TEXT, .text = (x)})
/* clang-format off */
#define DB_NUMBER(x) _Generic((x), float: db_real, double: db_real, \
    long double: db_real, default: db_integer)(x)
/* clang-format on */

/* Runs one statement.  `values` and `result` may be NULL.  *result gets the first
 * column of the first row, or NULL if there is none.  Free it with sqlite3_free(),
 * also after a failure. */
int db_run(struct postbag_writer *w, const char *sql,
    const struct db_value *values, char **result);

/* Queues `json` on gw/DEVICE/SUBTOPIC.  `m` has the other fields, such as the
 * priority. */
int db_put(struct postbag_writer *w, const char *device, const char *subtopic,
    const char *json, struct postbag_message m);

/* Commits, or rolls back if `failed` is nonzero.  Logs the cause of a failure, but
 * the same cause only once in ten minutes for each thread. */
int db_end(struct postbag_writer *w, int failed);

#endif
