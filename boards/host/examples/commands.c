/* SPDX-License-Identifier: MIT */
/*
 * Applies each command once, using only plain SQL. The library does the same in
 * fewer lines (postbag/inbox.h).
 *
 *     commands DATABASE commands.sql replies.sql
 *
 * The effect, the reply and the mark "done" commit together, so the program may
 * be killed at any time. Exit code 75 means that it should be started again
 * later. Such an exit does not count as a failed attempt of any command.
 */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { MAX_ATTEMPTS = 12, RETRY_BASE_MS = 1000, RETRY_CAP_MS = 300000 };
/*
 * Results besides SQLite's codes. NEVER: the command can never succeed. FASTER:
 * another process has already finished it.
 */
enum { NEVER = -1, FASTER = -2 };
enum {
    NEXT,
    REPLY,
    DONE,
    PUT_OFF,
    DEAD,
    CREATE,
    KEEP,
    MOVE,
    DESCRIBE,
    STATEMENTS
};

/* Applies a command whose payload is like {"valve":"inlet","open":true}. */
static const char move[] =
    "WITH t(t) AS (SELECT CAST(payload AS TEXT) FROM inbox"
    "  WHERE arrival = :arrival),"
    " c(j) AS (SELECT iif(json_valid(t), t, NULL) FROM t)"
    " UPDATE valve SET is_open = json_extract(j, '$.open') FROM c"
    " WHERE name = json_extract(j, '$.valve')"
    " AND json_type(j, '$.open') IN ('true', 'false')";

static const char answer[] = "{\"done\":true}";
/* Describes the reply, and gives it a random UUID. */
static const char describe[] =
    "SELECT json_object('content_type', 'application/json', 'id',"
    " printf('%08x-%04x-4%03x-8%03x-%012x', random() & 0xffffffff,"
    " random() & 0xffff, random() & 0xfff, random() & 0xfff,"
    " random() & 0xffffffffffff))";

static sqlite3 *db;
static sqlite3_stmt *sql[STATEMENTS];

/* ---- bind a named parameter in every statement that has it ------------- */

static void set_number(const char *name, sqlite3_int64 value)
{
    for (int i = 0; i < STATEMENTS; i++) {
        int at = sqlite3_bind_parameter_index(sql[i], name);

        if (at > 0)
            (void)sqlite3_bind_int64(sql[i], at, value);
    }
}

static void set_bytes(const char *name, const void *bytes, int len, int is_text)
{
    for (int i = 0; i < STATEMENTS; i++) {
        int at = sqlite3_bind_parameter_index(sql[i], name);

        if (at > 0 && is_text)
            (void)sqlite3_bind_text(sql[i], at, bytes, len, SQLITE_TRANSIENT);
        else if (at > 0)
            (void)sqlite3_bind_blob(sql[i], at, bytes, len, SQLITE_TRANSIENT);
    }
}

static void set_now(void)
{
    struct timespec mono;
    struct timespec wall;

    (void)clock_gettime(CLOCK_BOOTTIME, &mono);
    (void)clock_gettime(CLOCK_REALTIME, &wall);
    set_number(
        ":mono_ms", (sqlite3_int64)mono.tv_sec * 1000 + mono.tv_nsec / 1000000);
    set_number(
        ":now_ms", (sqlite3_int64)wall.tv_sec * 1000 + wall.tv_nsec / 1000000);
}

static int set_boot(void)
{
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "r");
    unsigned char boot[16];
    int n = 0;

    while (file != NULL && n < 16 && fscanf(file, "%2hhx", &boot[n]) == 1)
        n += fscanf(file, "-") == 0; /* skips a dash, if there is one */
    if (file != NULL)
        (void)fclose(file);
    set_bytes(":boot", boot, n, 0);
    return n == 16;
}

/* ---- one command ------------------------------------------------------- */

static int run(int which)
{
    int row = sqlite3_step(sql[which]) == SQLITE_ROW;

    /* Set :reply to the result of the statement DESCRIBE. */
    if (which == DESCRIBE)
        set_bytes(
            ":reply", row ? sqlite3_column_text(sql[which], 0) : NULL, -1, 1);
    return sqlite3_reset(sql[which]);
}

static int changed_or(int code)
{
    return sqlite3_changes(db) > 0 ? SQLITE_OK : code;
}

static int take(void)
{
    int err = sqlite3_exec(db, "BEGIN IMMEDIATE", NULL, NULL, NULL);

    set_bytes(":status", NULL, -1, 1);
    set_bytes(":answer", answer, -1, 1);
    if (err == SQLITE_OK)
        err = run(MOVE);
    if (err == SQLITE_OK)
        err = changed_or(NEVER);
    if (err == SQLITE_OK)
        err = run(DESCRIBE);
    /* Unlike REPLY, this works while the outbox is full. The relay sends the reply if
     * its option reply_topics allows that. */
    if (err == SQLITE_OK)
        err = run(KEEP);
    if (err == SQLITE_OK)
        err = run(DONE);
    if (err == SQLITE_OK)
        err = changed_or(FASTER);
    if (err == SQLITE_OK)
        err = sqlite3_exec(db, "COMMIT", NULL, NULL, NULL);
    return err;
}

/*
 * Marks the command as dead. The relay sends the status to the command's
 * sender, subject to its option reply_dead.
 */
static int give_up(const char *status, int is_tried, const char *why)
{
    int err = sqlite3_exec(db, "BEGIN IMMEDIATE", NULL, NULL, NULL);

    set_bytes(":status", status, -1, 1);
    set_bytes(":answer", "", -1, 1);
    set_bytes(":reply", "{}", -1, 1);
    set_number(":tried", is_tried);
    set_bytes(":error", why, -1, 1);
    if (err == SQLITE_OK)
        err = run(KEEP);
    if (err == SQLITE_OK)
        err = run(DEAD);
    if (err == SQLITE_OK)
        err = sqlite3_exec(db, "COMMIT", NULL, NULL, NULL);
    if (!sqlite3_get_autocommit(db))
        (void)sqlite3_exec(db, "ROLLBACK", NULL, NULL, NULL);
    return err;
}

static int try_later(int attempts, const char *why)
{
    int wait_ms = attempts < 9 ? RETRY_BASE_MS << attempts : RETRY_CAP_MS;
    unsigned any;

    if (attempts + 1 >= MAX_ATTEMPTS)
        return give_up("failed", 1, why);
    sqlite3_randomness(sizeof(any), &any);
    set_number(":delay_ms", any % (unsigned)wait_ms);
    set_bytes(":error", why, -1, 1);
    return run(PUT_OFF);
}

static int settle(int err, int attempts)
{
    char why[200];

    (void)snprintf(why, sizeof(why), "%s",
        err == NEVER ? "not understood, or no such valve" : sqlite3_errmsg(db));
    /* A full disk may already have ended the transaction. */
    if (!sqlite3_get_autocommit(db))
        (void)sqlite3_exec(db, "ROLLBACK", NULL, NULL, NULL);
    if (err == SQLITE_OK || err == FASTER)
        return SQLITE_OK;
    if (err == NEVER)
        return give_up("rejected", 1, why);
    if ((err == SQLITE_CONSTRAINT || err == SQLITE_ERROR) &&
        strstr(why, "postbag: outbox is full") == NULL)
        return try_later(attempts, why);
    /* A database error or a full outbox is not the command's fault, so it does
     * not count as an attempt. */
    (void)fprintf(stderr, "later: %s\n", why);
    return err;
}

static int take_one(void)
{
    int attempts;
    int is_expired;
    int is_there;
    int err;

    set_now();
    is_there = sqlite3_step(sql[NEXT]) == SQLITE_ROW;
    if (is_there)
        set_number(":arrival", sqlite3_column_int64(sql[NEXT], 0));
    attempts = sqlite3_column_int(sql[NEXT], 12);
    is_expired = sqlite3_column_int(sql[NEXT], 13);
    err = sqlite3_reset(sql[NEXT]);
    if (err == SQLITE_OK && !is_there)
        (void)usleep(200000); /* polling takes no write lock */
    if (err != SQLITE_OK || !is_there)
        return err;
    if (is_expired)
        return give_up("expired", 0,
            "expired: it was valid for a shorter time than it waited");
    return settle(take(), attempts);
}

/* ---- start ------------------------------------------------------------- */

static int prepare(const char *path, int first, int last)
{
    static char text[8192];
    const char *at = text;
    FILE *file = fopen(path, "r");
    int err = SQLITE_OK;

    if (file == NULL) {
        perror(path);
        return SQLITE_CANTOPEN;
    }
    text[fread(text, 1, sizeof(text) - 1, file)] = '\0';
    (void)fclose(file);
    for (int i = first; err == SQLITE_OK && i <= last; i++) {
        err = sqlite3_prepare_v2(db, at, -1, &sql[i], &at);
        /* Create the table inbox_reply now.  The next statement inserts into that
         * table, and cannot be prepared until the table exists. */
        if (err == SQLITE_OK && i == CREATE)
            err = run(CREATE);
    }
    return err;
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        (void)fputs(
            "usage: commands DATABASE commands.sql replies.sql\n", stderr);
        return 2;
    }
    if (sqlite3_open_v2(argv[1], &db, SQLITE_OPEN_READWRITE, NULL) ||
        sqlite3_busy_timeout(db, 5000) ||
        sqlite3_exec(db,
            "PRAGMA synchronous = FULL", /* on disk when COMMIT returns */
            NULL, NULL, NULL) ||
        prepare(argv[2], NEXT, DEAD) || prepare(argv[3], CREATE, KEEP) ||
        sqlite3_prepare_v2(db, move, -1, &sql[MOVE], NULL) ||
        sqlite3_prepare_v2(db, describe, -1, &sql[DESCRIBE], NULL) ||
        !set_boot()) {
        (void)fprintf(stderr, "later: %s\n", sqlite3_errmsg(db));
        return 75;
    }
    set_bytes(":consumer", "valve", -1, 1);
    while (take_one() == SQLITE_OK)
        ;
    return 75;
}
