/* SPDX-License-Identifier: MIT */
/*
 * Two conventional outbox tables, which the benchmark compares with Postbag. Both
 * use prepared statements, and delete old rows after every 256 messages.
 *
 * `textbook` has a UUID key and an index of unpublished rows. A relay thread claims
 * a batch of rows, publishes it and waits for the PUBACKs. It then marks the rows
 * as published. That thread's commits do not sync. A mutex keeps it from writing at
 * the same time as the firmware.
 *
 * `habit` uses only the firmware's thread and connection. After each INSERT, it
 * selects the row, publishes it, waits for the PUBACK and updates the row.
 */
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <uuid/uuid.h>

#include "work.h"

enum { PURGE_ROWS = 256 };

static sqlite3_stmt *claim, *fetch, *mark, *purge;
static long unpurged;

static void insert(struct writer *w)
{
    uuid_t id;
    char text[UUID_STR_LEN];

    uuid_generate_random(id);
    uuid_unparse(id, text);
    must(sqlite3_bind_text(w->own, 1, text, -1, SQLITE_STATIC) ||
             sqlite3_bind_blob64(
                 w->own, 2, w->payload, w->payload_len, SQLITE_STATIC) ||
             sqlite3_bind_int64(w->own, 3, now_ns() / 1000),
        "bind");
    sql_run(w->own);
}

static void join(struct writer *w)
{
    w->own =
        sql_prepare(w->db, "INSERT INTO events(id, topic, payload, created_at)"
                           " VALUES (?1, '" TOPIC "', ?2, ?3)");
}

static void publish_fetched(void)
{
    while (sqlite3_step(fetch) == SQLITE_ROW) {
        client_publish_row(fetch);
        unpurged++;
    }
    must(sqlite3_reset(fetch), "fetch");
    client_wait_for_all();
}

static void mark_published(void)
{
    sql_run(mark);
    if (unpurged < PURGE_ROWS)
        return;
    sql_run(purge);
    unpurged -= PURGE_ROWS;
}

#define PURGE \
    "DELETE FROM events WHERE rowid < (SELECT min(rowid) FROM events) + 256"

/* ---- textbook ---- */

#define BATCH \
    " FROM events WHERE published_at IS NULL ORDER BY created_at LIMIT 64"

static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;
static pthread_t relay;
static sem_t committed;
static atomic_int is_over;

static void open_textbook(void)
{
    sqlite3 *db = sql_open("NORMAL");

    sql_exec(db, "CREATE TABLE IF NOT EXISTS events(id TEXT PRIMARY KEY, topic,"
                 " payload, created_at, claimed_at, published_at);"
                 "CREATE INDEX IF NOT EXISTS pending ON events(created_at)"
                 " WHERE published_at IS NULL");
    claim = sql_prepare(db, "UPDATE events SET claimed_at = unixepoch()"
                            " WHERE id IN (SELECT id" BATCH ")");
    fetch = sql_prepare(db, "SELECT payload" BATCH);
    mark = sql_prepare(db, "UPDATE events SET published_at = unixepoch()"
                           " WHERE id IN (SELECT id" BATCH ")");
    purge = sql_prepare(db, PURGE);
    must(sem_init(&committed, 0, 0), "semaphore");
}

/* Sends only full batches, which minimizes the bytes that this outbox writes. */
static void *run_relay(void *arg)
{
    for (long rows = 1; sem_wait(&committed) == 0 && !is_over; rows++) {
        if (rows % 64 != 0)
            continue;
        pthread_mutex_lock(&turn);
        sql_run(claim);
        pthread_mutex_unlock(&turn);
        publish_fetched();
        pthread_mutex_lock(&turn);
        mark_published();
        pthread_mutex_unlock(&turn);
    }
    return arg;
}

static void start_textbook(void)
{
    client_connect();
    must(pthread_create(&relay, NULL, run_relay, NULL), "thread");
}

static void begin(struct writer *w)
{
    pthread_mutex_lock(&turn);
    sql_exec(w->db, "BEGIN IMMEDIATE");
}

static void commit(struct writer *w)
{
    sql_exec(w->db, "COMMIT");
    pthread_mutex_unlock(&turn);
}

static void tell_relay(struct writer *w)
{
    (void)w;
    (void)sem_post(&committed);
}

static void close_textbook(void)
{
    is_over = 1;
    tell_relay(NULL);
    must(pthread_join(relay, NULL), "thread");
    client_close();
}

const struct system system_textbook = {.name = "textbook",
    .open = open_textbook,
    .start = start_textbook,
    .join = join,
    .begin = begin,
    .put = insert,
    .commit = commit,
    .after = tell_relay,
    .close = close_textbook};

/* ---- habit ---- */

#define OLDEST " FROM events WHERE sent IS NULL ORDER BY rowid LIMIT 1"

static void join_habit(struct writer *w)
{
    sql_exec(w->db, "CREATE TABLE IF NOT EXISTS"
                    " events(id, topic, payload, created_at, sent)");
    join(w);
    fetch = sql_prepare(w->db, "SELECT payload" OLDEST);
    mark = sql_prepare(w->db,
        "UPDATE events SET sent = 1 WHERE rowid = (SELECT rowid" OLDEST ")");
    purge = sql_prepare(w->db, PURGE);
}

static void send_oldest(struct writer *w)
{
    (void)w;
    publish_fetched();
    mark_published();
}

const struct system system_habit = {.name = "habit",
    .start = client_connect,
    .join = join_habit,
    .put = insert,
    .after = send_oldest,
    .close = client_close};
