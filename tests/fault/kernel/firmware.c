/* SPDX-License-Identifier: MIT */
/*
 * The firmware that runs inside the virtual machine:
 *
 *   firmware NAME SYNCHRONOUS GAP_MS [option=value ...]
 *
 * Each transaction increments a counter in /tmp/NAME/gw.db, and puts a message that
 * starts with the counter's new value. The firmware reads the size of each payload
 * from the file /tmp/NAME.size. While that size is 0, it puts nothing.
 *
 * For each incoming command, it adds a row to the table `effect` and replies.
 *
 * Each line of output starts with NAME.
 */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "own_connection.h"
#include "postbag/linux.h"
#include "words.h"

enum { RETRY_US = 200000, LARGEST = 65536, TEXT = 512 };

static const char *name;

static void say(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Prints a line and waits until it has been transmitted to the host. */
static void say(const char *format, ...)
{
    char text[TEXT];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    (void)dprintf(STDOUT_FILENO, "%s %s\n", name, text);
    (void)tcdrain(STDOUT_FILENO);
}

static void must(int err, const char *text)
{
    if (err == 0)
        return;
    say("fatal %d %s", err, text);
    _exit(1);
}

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    say("log %s", line->text);
}

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct postbag_message reply = {.struct_size = sizeof(reply),
        .payload = cmd->id,
        .payload_len = cmd->id_len};
    char *sql = sqlite3_mprintf(
        "INSERT INTO effect VALUES ('%.*q')", (int)cmd->id_len, cmd->id);
    int err = sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL);

    (void)ctx;
    sqlite3_free(sql);
    if (err == SQLITE_OK)
        err = postbag_reply(w, cmd, &reply, NULL);
    return err == 0 ? POSTBAG_DONE : POSTBAG_RETRY;
}

static int take_number(void *into, int columns, char **values, char **names)
{
    (void)columns;
    (void)names;
    *(long *)into = strtol(values[0], NULL, 10);
    return 0;
}

static size_t next_size(void)
{
    char text[TEXT];
    size_t size = 0;
    FILE *file;

    (void)snprintf(text, sizeof(text), "/tmp/%s.size", name);
    file = fopen(text, "re");
    must(file == NULL, text);
    if (fgets(text, sizeof(text), file) != NULL)
        size = strtoul(text, NULL, 10);
    (void)fclose(file);
    must(size > LARGEST, "payload size");
    return size;
}

/* Puts a message whose payload is the counter n, followed by printable text. The
 * text is random so that JFFS2 and UBIFS cannot compress it much. */
static int put(struct postbag_writer *w, long n, size_t size)
{
    static char payload[LARGEST];
    char topic[TEXT];
    struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = payload,
        .payload_len = size};

    (void)snprintf(topic, sizeof(topic), "%s/data", name);
    sqlite3_randomness((int)size, payload);
    for (size_t i = 0; i < size; i++)
        payload[i] = (char)('!' + (unsigned char)payload[i] % 94);
    payload[snprintf(payload, sizeof(payload), "%ld", n)] = ' ';
    return postbag_put(w, &m, NULL);
}

static void commit_one(struct postbag_writer *w, size_t size)
{
    long n = 0;
    int err = postbag_begin(w);

    if (err == 0)
        err = sqlite3_exec(postbag_writer_db(w),
            "UPDATE state SET n = n + 1 RETURNING n", take_number, &n, NULL);
    if (err == 0)
        err = put(w, n, size);
    if (err == 0)
        err = postbag_commit(w);
    if (err == 0) {
        say("committed %ld", n);
        return;
    }
    say("refused %s", postbag_writer_fault(w)->text);
    postbag_rollback(w);
    (void)usleep(RETRY_US);
}

static struct postbag *open_engine(struct postbag_config *c, char **words)
{
    struct postbag_paho_config paho = {.struct_size = sizeof(paho)};
    static char id[TEXT];
    static char filter[TEXT];
    struct postbag_fault why;
    struct postbag *engine;

    for (; *words != NULL; words++)
        must(!words_set(c, words_engine, *words) &&
                 !words_set(&paho, words_paho, *words),
            *words);
    paho.client_id = name;
    must(postbag_paho_new(&c->transport, &paho, &why), why.text);
    (void)snprintf(id, sizeof(id), "%s-in", name);
    paho.client_id = id;
    must(postbag_paho_new(&c->inbound, &paho, &why), why.text);
    must(postbag_open(&engine, c, &why), why.text);
    (void)snprintf(filter, sizeof(filter), "%s/command", name);
    must(postbag_on(engine, "app", filter, handle, NULL), "subscribe");
    return engine;
}

static void run_sql(sqlite3 *db, const char *sql, long *number)
{
    int err = sqlite3_exec(db, sql, take_number, number, NULL);

    must(err, sqlite3_errmsg(db));
}

int main(int argc, char **argv)
{
    char path[TEXT];
    char pragma[TEXT];
    struct postbag_config config = {.struct_size = sizeof(config),
        .db_path = path,
        .port = postbag_linux_port(),
        .max_attempts = 12, /* so that two cuts in a row end no command */
        .log = log_line};
    struct postbag_writer_config app = {
        .struct_size = sizeof(app), .port = config.port, .reply_topics = "#"};
    struct postbag_fault why;
    struct postbag_writer *w;
    long n = 0;

    name = argv[argc > 1];
    must(argc < 4, "arguments: NAME SYNCHRONOUS GAP_MS [option=value ...]");
    (void)snprintf(path, sizeof(path), "/tmp/%s/gw.db", name);
    config.reply_topics = app.reply_topics;
    app.engine = open_engine(&config, argv + 4);
    must(own_connection(&config, &app.db), "open the database");
    must(sqlite3_busy_timeout(app.db, 60000), "busy timeout");
    run_sql(app.db,
        "PRAGMA synchronous = FULL; PRAGMA wal_autocheckpoint = 0;"
        "CREATE TABLE IF NOT EXISTS effect(command TEXT);"
        "CREATE TABLE IF NOT EXISTS state AS SELECT 0 AS n;"
        "SELECT n FROM state",
        &n);
    say("started %ld", n);
    (void)snprintf(pragma, sizeof(pragma), "PRAGMA synchronous = %s", argv[2]);
    run_sql(app.db, pragma, &n);
    must(postbag_writer_open(&w, &app, &why), why.text);
    must(postbag_start(app.engine), "start");
    for (;;) {
        size_t size = next_size();

        if (size != 0)
            commit_one(w, size);
        (void)sqlite3_sleep(
            size != 0 ? (int)strtol(argv[3], NULL, 10) : RETRY_US / 1000);
    }
}
