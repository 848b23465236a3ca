/* SPDX-License-Identifier: MIT */
#include "fixture.h"

#include <postbag/admin.h>
#include <postbag/linux.h>
#include <stdio.h>
#include <string.h>

#include "commands.h"
#include "schema.h"

enum { ID_SIZE = 24, HOUR_MS = 3600000 };

static int execute(void *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL);
}

int fixture_open(void **state)
{
    struct postbag_writer_config config = {.struct_size = sizeof(config),
        .port = postbag_linux_port(),
        .allow_no_busy_timeout = 1,
        .reply_topics = "gw/gw1/res/#"};
    struct postbag_writer *w = NULL;
    int failed = schema_configure_connections() ||
                 sqlite3_open(":memory:", &config.db) ||
                 postbag_admin_init_sql(0, execute, config.db, NULL) ||
                 postbag_writer_open(&w, &config, NULL) || schema_migrate(w);

    *state = w;
    return failed;
}

int fixture_close(void **state)
{
    sqlite3 *db = postbag_writer_db(*state);

    postbag_writer_close(*state);
    return sqlite3_close(db); /* fails if a statement was not finalized */
}

const char *query(struct postbag_writer *w, const char *sql)
{
    static char *result;

    sqlite3_free(result);
    if (db_run(w, sql, NULL, &result))
        fail_msg("%s: %s", sql, sqlite3_errmsg(postbag_writer_db(w)));
    return result ? result : "";
}

const char *last_message(struct postbag_writer *w)
{
    return query(
        w, "SELECT topic || ' ' || payload FROM outbox ORDER BY seq DESC");
}

/* Gives a command its row in the inbox, and returns that row's number. */
static int64_t receive(struct postbag_writer *w, char id[ID_SIZE])
{
    (void)snprintf(
        id, ID_SIZE, "%s", query(w, "SELECT count(*) + 1 FROM inbox"));
    assert_int_equal(
        db_run(w,
            "INSERT INTO inbox(consumer, source, id, state, received_ms)"
            " VALUES ('commands', '', ?1, 'due', 0)",
            DB_VALUES(DB_TEXT(id)), NULL),
        0);
    return sqlite3_last_insert_rowid(postbag_writer_db(w));
}

enum postbag_outcome command(
    struct postbag_writer *w, const char *name, const char *payload)
{
    char id[ID_SIZE];
    const int64_t arrival = receive(w, id);
    const struct postbag_command cmd = {.struct_size = sizeof(cmd),
        .arrival = arrival,
        .id = id,
        .id_len = strlen(id),
        .expires_in_ms = HOUR_MS,
        .name = name,
        .payload = payload,
        .payload_len = strlen(payload),
        .response_topic = "gw/gw1/res/test"};

    assert_int_equal(postbag_begin(w), 0);
    enum postbag_outcome outcome = commands_handle(NULL, &cmd, w);

    if (outcome == POSTBAG_DONE)
        assert_int_equal(postbag_commit(w), 0);
    else
        postbag_rollback(w);
    return outcome;
}

void refuse_messages(struct postbag_writer *w)
{
    query(w, "CREATE TEMP TRIGGER refuse BEFORE INSERT ON outbox"
             " BEGIN SELECT raise(ABORT, 'postbag: outbox is full'); END");
}
