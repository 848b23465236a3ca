/* SPDX-License-Identifier: MIT */
/* See fetches.h. */
#include "inbox/pull/fetches.h"

#include <stdio.h>

#include "base/error.h"
#include "db/system.h"
#include "inbox/fetch_record.h"

/* The relay often has the write lock just after an arrival, so we wait a little. */
enum { LOCK_TRIES = 25, LOCK_PAUSE_MS = 2, START_RETRY_US = 10 * 1000 * 1000 };

/* ---- the file ---------------------------------------------------------- */

static int write_file(struct postbag_writer *w, const void *bytes, size_t len)
{
    const struct postbag_port *port = w->port;
    char path[FETCH_PATH_BYTES];

    postbag__fetch_record_path(&w->db, path);
    int err = port->replace_file(port->ctx, path, bytes, len);
    if (err == POSTBAG_OK && port->inherit_access != NULL)
        port->inherit_access(port->ctx, path, postbag__db_path(&w->db));
    return err;
}

/* A full disk may refuse even an empty file.  The file is then deleted instead. */
static int void_record(struct postbag_writer *w)
{
    uint8_t token[FETCH_TOKEN_BYTES];
    char path[FETCH_PATH_BYTES];

    if (postbag__fetch_record_token(&w->db, w->port, token) == 0)
        return POSTBAG_OK;
    int err = write_file(w, "", 0);
    if (err == POSTBAG_OK)
        return err;
    postbag__fetch_record_path(&w->db, path);
    postbag__system_delete(path);
    if (postbag__fetch_record_token(&w->db, w->port, token) == 0)
        return POSTBAG_OK;
    return postbag__fail(&w->db.fault, POSTBAG_EIO,
        "cannot record the fetch in the database, or delete %s", path);
}

/* ---- an unsynced transaction on the application's connection ----------- */

/* SQLite does not call the busy handler for a connection that is reading.  So the
 * application's handler can stay in place, and yet does not make us wait. */
static int begin_briefly(struct db *db)
{
    int err = POSTBAG_EBUSY;

    for (int i = 0; i < LOCK_TRIES && err == POSTBAG_EBUSY; i++) {
        struct stmt reading;

        if (i > 0)
            postbag__system_sleep(LOCK_PAUSE_MS);
        err = SQL_GET_ROW(db, &reading, "SELECT 1 FROM main.outbox_meta");
        if (err == POSTBAG_OK)
            err = postbag__begin_now(db);
        postbag__finish(&reading);
    }
    return err;
}

static int set_synchronous(struct db *db, int64_t level)
{
    char sql[48];

    (void)snprintf(
        sql, sizeof(sql), "PRAGMA main.synchronous = %d", (int)level);
    return postbag__exec(db, sql);
}

typedef int change_fn(
    struct postbag_writer *w, const char *consumer, int64_t arrival);

/* Commits `change`, and returns 1.  Returns 0 if that fails, and an error only if the
 * application's setting of `synchronous` cannot be put back. */
static int commit_unsynced(struct postbag_writer *w, change_fn *change,
    const char *consumer, int64_t arrival)
{
    const struct postbag_fault earlier = w->db.fault;
    int64_t level = 0;
    int err = SQL_GET(&w->db, "PRAGMA main.synchronous", SQL_TO(&level));

    if (level > DB_NORMAL)
        err = set_synchronous(&w->db, DB_NORMAL);
    int is_lowered = level > DB_NORMAL && err == POSTBAG_OK;

    if (err == POSTBAG_OK && (err = begin_briefly(&w->db)) == POSTBAG_OK) {
        err = postbag__db_check_room(&w->db, w->port, 0);
        if (err == POSTBAG_OK)
            err = change(w, consumer, arrival);
        err = postbag__db_end(&w->db, err);
    }
    w->db.fault = earlier;
    int restored = is_lowered ? set_synchronous(&w->db, level) : POSTBAG_OK;

    return restored != POSTBAG_OK ? restored : err == POSTBAG_OK;
}

/* ---- the record -------------------------------------------------------- */

/* A void file gets a new token, which no row has yet.  We hold the write lock, so each
 * command that was fetched without a record is among those up to `upto`. */
static int start_row(
    struct postbag_writer *w, const char *consumer, int64_t unused)
{
    uint8_t token[FETCH_TOKEN_BYTES];
    int err = postbag__fetch_record_token(&w->db, w->port, token);

    (void)unused;
    if (err == 0 &&
        (err = w->port->random(w->port->ctx, token, sizeof(token))) == 0)
        err = write_file(w, token, sizeof(token));
    if (err < 0)
        return err;
    return SQL_RUN(&w->db,
        "UPDATE main.inbox_fetch SET token = ?2,"
        " upto = (SELECT ifnull(max(arrival), 0) FROM main.inbox)"
        " WHERE consumer = ?1",
        SQL_TEXT(consumer), SQL_BLOB(token, sizeof(token)));
}

int postbag__fetches_start(struct postbag_writer *w, const char *consumer)
{
    uint8_t token[FETCH_TOKEN_BYTES] = {0};
    int64_t now_us = w->port->mono_us(w->port->ctx);

    if (now_us < w->record_fetches_us || postbag__in_transaction(&w->db) ||
        !fetch_record_exists(&w->db) ||
        postbag__fetch_record_token(&w->db, w->port, token) < 0)
        return POSTBAG_OK;
    /* clang-format off */
    int result = SQL_FIND(&w->db,
        "SELECT 1 FROM main.inbox_fetch WHERE consumer = ?1"
        " AND token IS NOT ?2 AND " FETCH_IS_CURRENT("?3"),
        SQL_TEXT(consumer), SQL_BLOB(token, sizeof(token)),
        SQL_BLOB(w->boot, sizeof(w->boot)));
    /* clang-format on */

    if (result == 1 &&
        (result = commit_unsynced(w, start_row, consumer, 0)) == 0)
        w->record_fetches_us = now_us + START_RETRY_US;
    return result < 0 ? result : POSTBAG_OK;
}

static int raise_row(
    struct postbag_writer *w, const char *consumer, int64_t arrival)
{
    return SQL_RUN(&w->db,
        "UPDATE main.inbox_fetch SET upto = max(upto, ?2) WHERE consumer = ?1",
        SQL_TEXT(consumer), SQL_INT(arrival));
}

/* The caller's transaction may be rolled back after the command has had its effect, so it
 * cannot hold the record. */
int postbag__fetches_add(
    struct postbag_writer *w, const char *consumer, int64_t arrival)
{
    if (!fetch_record_exists(&w->db))
        return 0;
    int result = SQL_FIND(&w->db,
        "SELECT 1 FROM main.inbox_fetch WHERE consumer = ?1 AND upto < ?2",
        SQL_TEXT(consumer), SQL_INT(arrival));

    if (result != 1)
        return result;
    result = postbag__in_transaction(&w->db)
                 ? 0
                 : commit_unsynced(w, raise_row, consumer, arrival);
    if (result == 0)
        result = void_record(w);
    return result < 0 ? result : 1;
}
