/* SPDX-License-Identifier: MIT */
/* Helpers of bench_work for arguments, errors, time and SQLite. work.h declares
 * them. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

#include "work.h"

enum { WORDS = 64 };

static char **given;
static atomic_int *is_used;

void words_keep(char **words)
{
    for (size_t i = 0; words[i] != NULL; i++)
        must(i >= WORDS, "too many words");
    given = words;
    is_used = shared_memory(WORDS * sizeof(*is_used));
}

void words_demand_used(void)
{
    for (size_t i = 0; given[i] != NULL; i++)
        must(!is_used[i], given[i]);
}

const char *text_of(const char *name, const char *otherwise)
{
    size_t len = strlen(name);

    for (size_t i = 0; given[i] != NULL; i++)
        if (strncmp(given[i], name, len) == 0 && given[i][len] == '=') {
            is_used[i] = 1;
            return given[i] + len + 1;
        }
    return otherwise;
}

long number_of(const char *name, long otherwise)
{
    const char *text = text_of(name, NULL);

    return text == NULL ? otherwise : strtol(text, NULL, 10);
}

void must(int err, const char *what)
{
    if (err == 0)
        return;
    (void)fprintf(stderr, "bench_work: error %d: %s\n", err, what);
    _Exit(1);
}

int64_t now_ns(void)
{
    struct timespec now;

    must(clock_gettime(CLOCK_MONOTONIC, &now), "clock");
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

void pause_us(long us)
{
    const struct timespec time = {
        .tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000};

    if (us > 0)
        (void)nanosleep(&time, NULL);
}

void *shared_memory(size_t bytes)
{
    void *at = mmap(
        NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    must(at == MAP_FAILED, "memory");
    return at;
}

void sql_exec(sqlite3 *db, const char *sql)
{
    must(sqlite3_exec(db, sql, NULL, NULL, NULL), sql);
}

sqlite3_stmt *sql_prepare(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *s;

    must(sqlite3_prepare_v2(db, sql, -1, &s, NULL), sql);
    return s;
}

void sql_run(sqlite3_stmt *s)
{
    (void)sqlite3_step(s);
    must(sqlite3_reset(s), sqlite3_sql(s));
}

sqlite3 *sql_open(const char *synchronous)
{
    sqlite3 *db;
    char sql[400];
    int on = 1;

    must(sqlite3_open_v2(text_of("db", ""), &db,
             SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, NULL),
        "open");
    must(sqlite3_busy_timeout(db, 60000), "busy timeout");
    (void)snprintf(sql, sizeof(sql),
        "PRAGMA page_size = %ld; PRAGMA journal_mode = WAL;"
        "PRAGMA synchronous = %s; PRAGMA secure_delete = FAST;"
        "CREATE TABLE IF NOT EXISTS state AS SELECT 1000000 AS readings",
        number_of("page", 4096), synchronous);
    sql_exec(db, sql);
    must(
        sqlite3_file_control(db, "main", SQLITE_FCNTL_PERSIST_WAL, &on), "WAL");
    return db;
}
