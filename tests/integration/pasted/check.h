/* SPDX-License-Identifier: MIT */
/* Helpers for the C and C++ programs that test_pasted.py builds. */
#ifndef POSTBAG_TESTS_PASTED_CHECK_H
#define POSTBAG_TESTS_PASTED_CHECK_H

#include <postbag/app.h>
#include <postbag/inbox.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CHECK(condition) check(condition, __LINE__, #condition)

static void check(int holds, int line, const char *text)
{
    if (holds)
        return;
    fprintf(stderr, "line %d: %s\n", line, text);
    exit(1);
}

static void run(sqlite3 *db, const char *sql)
{
    CHECK(sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK);
}

/* Counts the rows of a table. A WHERE clause may follow the table's name. */
static int count(sqlite3 *db, const char *table)
{
    char sql[200];
    sqlite3_stmt *s;
    int rows;

    snprintf(sql, sizeof(sql), "SELECT count(*) FROM %s", table);
    CHECK(sqlite3_prepare_v2(db, sql, -1, &s, NULL) == SQLITE_OK);
    CHECK(sqlite3_step(s) == SQLITE_ROW);
    rows = sqlite3_column_int(s, 0);
    sqlite3_finalize(s);
    return rows;
}

static void add_command(struct postbag_writer *w, const char *response_topic)
{
    struct postbag_command cmd;

    memset(&cmd, 0, sizeof(cmd));
    cmd.struct_size = sizeof(cmd);
    cmd.consumer = "valve";
    cmd.topic = "gw/gw1/cmd/valve";
    cmd.response_topic = response_topic;
    CHECK(!postbag_end(w, postbag_begin(w) || postbag_inbox_add(w, &cmd, 0)));
}

#endif
