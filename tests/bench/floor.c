/* SPDX-License-Identifier: MIT */
/*
 * A minimal outbox, which gives the benchmarks a lower bound for the cost.
 *
 * Its relay thread wakes at each commit, publishes rows in groups of 64, and
 * deletes them in groups of 256. It leaves out what a real outbox needs:
 * - The table has no constraints.
 * - No cursor is stored.
 * - Rows are deleted without waiting for their PUBACKs.
 * - Messages have no envelope.
 */
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "work.h"

static pthread_t relay;
static sem_t committed;
static atomic_int is_over;

static void open_log(void)
{
    sqlite3 *db = sql_open("NORMAL");

    sql_exec(db, "CREATE TABLE IF NOT EXISTS log(id, topic, payload, at)");
    must(sqlite3_close(db) || sem_init(&committed, 0, 1), "open");
}

static int64_t publish_after(sqlite3_stmt *fetch, int64_t sent)
{
    must(sqlite3_bind_int64(fetch, 1, sent), "bind");
    while (sqlite3_step(fetch) == SQLITE_ROW) {
        sent = sqlite3_column_int64(fetch, 1);
        client_publish_row(fetch);
    }
    must(sqlite3_reset(fetch), "fetch");
    return sent;
}

static void *run_relay(void *arg)
{
    sqlite3_stmt *fetch = sql_prepare(
        arg, "SELECT payload, rowid FROM log WHERE rowid > ?1 LIMIT 64");
    sqlite3_stmt *purge = sql_prepare(arg, "DELETE FROM log WHERE rowid < ?1");
    int64_t sent = 0;

    while (sem_wait(&committed) == 0 && !is_over) {
        int64_t before = sent;

        sent = publish_after(fetch, sent);
        if (sent - before >= 64)
            (void)sem_post(&committed);
        if (sent / 256 == before / 256)
            continue;
        must(sqlite3_bind_int64(purge, 1, sent), "bind");
        sql_run(purge);
    }
    return NULL;
}

static void start(void)
{
    client_connect();
    must(pthread_create(&relay, NULL, run_relay, sql_open("NORMAL")), "thread");
}

static void join(struct writer *w)
{
    w->own =
        sql_prepare(w->db, "INSERT INTO log VALUES (randomblob(16), '" TOPIC
                           "', ?1, unixepoch())");
}

static void put(struct writer *w)
{
    must(sqlite3_bind_blob64(
             w->own, 1, w->payload, w->payload_len, SQLITE_STATIC),
        "bind");
    sql_run(w->own);
}

static void tell_relay(struct writer *w)
{
    (void)w;
    (void)sem_post(&committed);
}

static void end(void)
{
    is_over = 1;
    tell_relay(NULL);
    must(pthread_join(relay, NULL), "thread");
    client_close();
}

const struct system system_floor = {.name = "floor",
    .open = open_log,
    .start = start,
    .join = join,
    .put = put,
    .after = tell_relay,
    .close = end};
