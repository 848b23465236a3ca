/* SPDX-License-Identifier: MIT */
/* A prepaid meter that keeps its own database, topics and server. */
#include <poll.h>
#include <postbag/app.h>
#include <postbag/linux.h>
#include <postbag/stats.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>

enum { TICK_MS = 1000, TICKS_PER_READING = 900, TOPIC_BYTES = 300 };

static sqlite3 *db;                   /* the connection that you already have */
static struct postbag_app *app;       /* replaces your MQTT client */
static struct postbag_writer *writer; /* queues messages through db */
static volatile sig_atomic_t is_stopping;

/* ---- Sending ---- */

/* Returns a message on acme/NAME/SUBTOPIC.  It borrows `topic` and `text`. */
static struct postbag_message message(
    char topic[TOPIC_BYTES], const char *subtopic, const char *text)
{
    (void)snprintf(topic, TOPIC_BYTES, "acme/%s/%s", app->device, subtopic);
    return (struct postbag_message){
        .struct_size = sizeof(struct postbag_message),
        .topic = topic,
        .payload = text,
        .payload_len = strlen(text)};
}

/* Commits, or rolls back if anything has failed.  Returns 0 after a commit. */
static int end_transaction(int failed)
{
    int err = postbag_end(writer, failed);

    if (err)
        (void)fprintf(
            stderr, "cannot store: %s\n", postbag_writer_fault(writer)->text);
    return err;
}

/* Stores the row and its message, or neither. */
static int store_reading(int total_wh)
{
    struct postbag_id id;
    char uuid[37];
    char sql[100];
    char json[100];
    char topic[TOPIC_BYTES];

    if (postbag_id_new(postbag_linux_port(), &id))
        return POSTBAG_EIO;
    postbag_id_format(&id, uuid);
    (void)snprintf(
        sql, sizeof(sql), "INSERT INTO reading(wh) VALUES (%d)", total_wh);
    int failed =
        postbag_begin(writer) || sqlite3_exec(db, sql, NULL, NULL, NULL);
    (void)snprintf(json, sizeof(json), "{\"id\":\"%s\",\"n\":%lld,\"wh\":%d}",
        uuid, sqlite3_last_insert_rowid(db), total_wh);
    struct postbag_message m = message(topic, "reading", json);
    return end_transaction(failed || postbag_put(writer, &m, NULL));
}

/* Sends a value that may be lost, and writes nothing to flash. */
static void publish_power(int watts)
{
    char json[30];
    char topic[TOPIC_BYTES];

    (void)snprintf(json, sizeof(json), "{\"w\":%d}", watts);
    struct postbag_message m = message(topic, "power", json);
    (void)postbag_publish_live(app->engine, &m); /* fails while offline */
}

static int store_status(const char *status)
{
    char topic[TOPIC_BYTES];
    struct postbag_message m = message(topic, "status", status);

    m.retain = 1;
    m.priority = 1;   /* overtakes the readings */
    m.key = "status"; /* stays in order */
    return end_transaction(
        postbag_begin(writer) || postbag_put(writer, &m, NULL));
}

/* Replaces the last will with "online" after each connect. */
static void announce_online(void)
{
    static uint32_t announced;
    struct postbag_stats stats = {.struct_size = sizeof(stats)};

    if (postbag_stats(app->engine, &stats) == POSTBAG_OK &&
        stats.connects != announced && store_status("online") == POSTBAG_OK)
        announced = stats.connects;
}

/* ---- Commands ---- */

/* Prepares SQL in which ?1 is the command's JSON.  Returns NULL on failure. */
static sqlite3_stmt *prepare(struct postbag_writer *w,
    const struct postbag_command *cmd, const char *sql)
{
    sqlite3_stmt *s = NULL;

    if (sqlite3_prepare_v2(postbag_writer_db(w), sql, -1, &s, NULL) ||
        sqlite3_bind_text(s, 1, cmd->payload, (int)cmd->payload_len, NULL)) {
        (void)sqlite3_finalize(s);
        return NULL;
    }
    return s;
}

/* Replies with the command's reqId, and with "ok" or the cause of a failure.
 * json_extract rounds an integer reqId that does not fit into 64 signed bits. */
static enum postbag_outcome reply(struct postbag_writer *w,
    const struct postbag_command *cmd, const char *result)
{
    enum postbag_outcome outcome = POSTBAG_RETRY;
    sqlite3_stmt *s = prepare(w, cmd,
        "SELECT json_object('reqId', json_extract(?1, '$.reqId'),"
        " 'result', ?2)");

    if (s && sqlite3_bind_text(s, 2, result, -1, NULL) == SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW && sqlite3_column_text(s, 0))
        outcome =
            postbag_reply_text(w, cmd, (const char *)sqlite3_column_text(s, 0));
    (void)sqlite3_finalize(s);
    return outcome;
}

/* Handles {"reqId":"r1","addWh":500}.  It runs on a thread of Postbag and inside a
 * transaction, so it must use `w`, and never `db` or `writer`. */
static enum postbag_outcome add_credit(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    sqlite3_stmt *s = prepare(w, cmd,
        "UPDATE account SET credit_wh = credit_wh + json_extract(?1, '$.addWh')"
        " WHERE json_type(?1, '$.addWh') = 'integer'"
        " AND json_extract(?1, '$.addWh') BETWEEN 1 AND 100000");
    int is_done = s && sqlite3_step(s) == SQLITE_DONE;

    (void)ctx;
    (void)sqlite3_finalize(s);
    if (!is_done)
        return POSTBAG_RETRY; /* rolls back, and tries again later */
    if (sqlite3_changes(postbag_writer_db(w)) == 0)
        return reply(w, cmd, "addWh must be an integer from 1 to 100000");
    return reply(w, cmd, "ok");
}

/* ---- Starting and stopping ---- */

/* The firmware had this before.  Only the timeout and the pragma are new. */
static int open_database(const char *path)
{
    const char *sql =
        "PRAGMA synchronous = FULL;"
        "CREATE TABLE IF NOT EXISTS reading(n INTEGER PRIMARY KEY, wh);"
        "CREATE TABLE IF NOT EXISTS account AS SELECT 0 AS credit_wh";
    int failed = sqlite3_open(path, &db) || sqlite3_busy_timeout(db, 5000) ||
                 sqlite3_exec(db, sql, NULL, NULL, NULL);

    if (failed)
        (void)fprintf(stderr, "%s: %s\n", path, sqlite3_errmsg(db));
    return failed;
}

static int add_handlers(void *ctx, struct postbag_app *opening)
{
    return postbag_app_on(opening, "commands", add_credit, ctx);
}

static int open_postbag(const char *path)
{
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = add_handlers};
    struct postbag_fault why;

    if (postbag_app_open_file(&app, path, &config))
        return 1; /* Postbag has logged the cause. */
    const struct postbag_writer_config ours = {.struct_size = sizeof(ours),
        .db = db,
        .port = postbag_linux_port(),
        .engine = app->engine};
    int err = postbag_writer_open(&writer, &ours, &why);
    if (err)
        (void)fprintf(stderr, "cannot open a writer: %s\n", why.text);
    return err;
}

static void stop(int signal_number)
{
    (void)signal_number;
    is_stopping = 1;
}

/* Stands for your main loop.  The measurements are made up. */
static void run(void)
{
    for (unsigned tick = 0; !is_stopping; tick++) {
        announce_online();
        publish_power(230);
        /* If this fails, the next total still includes the energy. */
        if (tick % TICKS_PER_READING == 0)
            (void)store_reading(1234);
        (void)poll(NULL, 0, TICK_MS);
    }
    (void)store_status("offline"); /* A clean disconnect publishes no will. */
}

int main(void)
{
    (void)signal(SIGTERM, stop);
    (void)signal(SIGINT, stop);
    int failed = open_database("meter.db") || open_postbag("meter.ini");

    if (!failed)
        run();
    postbag_writer_close(writer);
    (void)sqlite3_close(db);
    /* Whatever is not delivered in 5 s stays queued for the next start. */
    (void)postbag_app_close(app, 5000);
    return failed;
}
