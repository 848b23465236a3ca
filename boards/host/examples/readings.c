/* SPDX-License-Identifier: MIT */
/*
 * Stores a reading and its message, or neither. It uses only plain SQL; see
 * quickstart.c for a program that uses the library.
 *
 *     readings DATABASE SENSOR CELSIUS
 *
 * Exit codes: 1 if the reading is refused, 2 for wrong arguments, and 75 to try
 * again later.
 */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { REFUSED = 1, USAGE = 2, LATER = 75 };

static const char settings[] =
    "PRAGMA synchronous = FULL;" /* on disk when COMMIT returns */
    "CREATE TABLE IF NOT EXISTS reading("
    " sensor TEXT NOT NULL,"
    " celsius REAL NOT NULL CHECK (celsius BETWEEN -90 AND 60))";

static const char message[] =
    "INSERT INTO outbox(topic, payload, key, type, content_type) VALUES ("
    " 'gw/gw1/evt/' || ?1, json_object('sensor', ?1, 'celsius', ?2), ?1,"
    " 'com.example.reading', 'application/json')";

static const char state[] =
    "INSERT INTO reading(sensor, celsius) VALUES (?1, ?2)";

/* Runs a statement and returns SQLite's result code. */
static int run(sqlite3 *db, const char *sql, const char *sensor, double celsius)
{
    sqlite3_stmt *s = NULL;
    int err = sqlite3_prepare_v2(db, sql, -1, &s, NULL);

    if (err == SQLITE_OK)
        err = sqlite3_bind_text(s, 1, sensor, -1, SQLITE_STATIC);
    if (err == SQLITE_OK)
        err = sqlite3_bind_double(s, 2, celsius);
    if (err == SQLITE_OK && sqlite3_step(s) != SQLITE_DONE)
        err = sqlite3_reset(s); /* returns the error of the failed step */
    (void)sqlite3_finalize(s);
    return err;
}

/* A full outbox is a constraint error too, but a temporary one. */
static int report(sqlite3 *db, int err)
{
    const char *why = sqlite3_errmsg(db);
    int is_refusal = err == SQLITE_CONSTRAINT &&
                     strstr(why, "postbag: outbox is full") == NULL;

    (void)fprintf(stderr, "%s: %s\n", is_refusal ? "refused" : "later", why);
    return is_refusal ? REFUSED : LATER;
}

/* Stores both rows or neither.  Returns the exit code. */
static int record(sqlite3 *db, const char *sensor, double celsius)
{
    int err = sqlite3_exec(db, "BEGIN IMMEDIATE", NULL, NULL, NULL);

    if (err == SQLITE_OK)
        err = run(db, message, sensor, celsius);
    if (err == SQLITE_OK)
        err = run(db, state, sensor, celsius);
    if (err == SQLITE_OK)
        err = sqlite3_exec(db, "COMMIT", NULL, NULL, NULL);
    if (err != SQLITE_OK)
        err = report(db, err);
    /* A full disk may already have ended the transaction. */
    if (!sqlite3_get_autocommit(db))
        (void)sqlite3_exec(db, "ROLLBACK", NULL, NULL, NULL);
    return err;
}

int main(int argc, char **argv)
{
    sqlite3 *db = NULL;
    double celsius;
    char *rest;
    int code;

    if (argc != 4) {
        (void)fputs("usage: readings DATABASE SENSOR CELSIUS\n", stderr);
        return USAGE;
    }
    celsius = strtod(argv[3], &rest);
    if (rest == argv[3] || *rest != '\0') {
        (void)fputs("refused: CELSIUS is not a number\n", stderr);
        return REFUSED;
    }
    /* Without SQLITE_OPEN_CREATE, a misspelt path does not create a database. */
    if (sqlite3_open_v2(argv[1], &db, SQLITE_OPEN_READWRITE, NULL) ||
        sqlite3_busy_timeout(db, 5000) || /* before any SQL that may wait */
        sqlite3_exec(db, settings, NULL, NULL, NULL))
        code = report(db, sqlite3_errcode(db));
    else
        code = record(db, argv[2], celsius);
    (void)sqlite3_close(db);
    return code;
}
