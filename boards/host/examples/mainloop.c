/* SPDX-License-Identifier: MIT */
/*
 * Firmware with a single main loop. Postbag starts no threads (Paho has its
 * own) and uses no shared memory. The program counts and publishes each keystroke
 * on standard input. A command resets the count to 0. The program exits at the
 * end of the input.
 *
 *     mainloop URI DATABASE
 */
#include <errno.h>
#include <poll.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "postbag/linux.h"
#include "postbag/paho.h"
#include "postbag/postbag.h"

/*
 * The longest sleep of the loop. PUBACKs and commands do not end the sleep, so
 * they are noticed in the next iteration.
 */
enum { TURN_MS = 10 };

static struct postbag_fault why;

static void must(int err, const char *text)
{
    if (err == 0)
        return;
    (void)fprintf(stderr, "error %d: %s\n", err, text);
    exit(1);
}

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)fprintf(stderr, "<%d>%s\n", line->level, line->text);
}

static int run(sqlite3 *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL);
}

/* Runs inside postbag_work, so on the thread of the loop. The event belongs to the
 * effect, so this command waits while the outbox is full. The reply alone would not
 * make it wait. */
static enum postbag_outcome reset(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    if (run(postbag_writer_db(w), "UPDATE keys SET count = 0") != SQLITE_OK ||
        postbag_put_text(w, "gw/gw1/evt/reset", "") != POSTBAG_OK)
        return POSTBAG_RETRY;
    return postbag_reply_text(w, cmd, "");
}

static void press(struct postbag_writer *w, char key)
{
    struct postbag_message pressed = {.struct_size = sizeof(pressed),
        .topic = "gw/gw1/evt/key",
        .payload = &key,
        .payload_len = sizeof(key)};
    int failed =
        postbag_begin(w) ||
        run(postbag_writer_db(w), "UPDATE keys SET count = count + 1") ||
        postbag_put(w, &pressed, NULL);

    /* Continue after an error, because only this loop can drain a full outbox. */
    if (postbag_end(w, failed) != POSTBAG_OK)
        (void)fprintf(
            stderr, "cannot store: %s\n", postbag_writer_fault(w)->text);
}

static struct postbag *open_relay(const char *uri, const char *path)
{
    struct postbag_paho_config broker = {
        .struct_size = sizeof(broker), .uri = uri, .client_id = "gw1"};
    struct postbag_config config = {.struct_size = sizeof(config),
        .db_path = path,
        .source = "/gateways/gw1",
        .reply_topics = "gw/gw1/res/#",
        .reply_dead = 1,
        .health_topic = "gw/gw1/health",
        .port = postbag_linux_port(),
        .log = log_line,
        .run_dir = "none",
        .single_process = 1}; /* optional: a main loop also works without it */
    struct postbag *relay;

    must(postbag_paho_new(&config.transport, &broker, &why), why.text);
    broker.client_id = "gw1-commands";
    must(postbag_paho_new(&config.inbound, &broker, &why), why.text);
    must(postbag_open(&relay, &config, &why), why.text);
    must(postbag_on(relay, "keys", "gw/gw1/cmd/reset", reset, NULL), "on");
    return relay;
}

static struct postbag_writer *open_writer(
    struct postbag *relay, const char *path)
{
    struct postbag_writer_config ours = {.struct_size = sizeof(ours),
        .engine = relay,
        .port = postbag_linux_port()};
    struct postbag_writer *w;

    /* The option single_process requires the VFS unix-excl. */
    must(sqlite3_open_v2(path, &ours.db, SQLITE_OPEN_READWRITE, "unix-excl"),
        "database");
    must(sqlite3_busy_timeout(ours.db, 5000), "database");
    must(run(ours.db, "PRAGMA synchronous = FULL;"
                      "CREATE TABLE IF NOT EXISTS keys AS SELECT 0 AS count"),
        "table");
    must(postbag_writer_open(&w, &ours, &why), why.text);
    return w;
}

/*
 * Does Postbag's work for one iteration. Call it with no transaction open.
 * Errors are not fatal, because the work is retried. Returns how long the loop
 * may sleep, in ms.
 */
static int turn(struct postbag *relay)
{
    const struct postbag_port *port = postbag_linux_port();
    int64_t next_us;
    int64_t wait_ms;
    int did_work;
    int err = postbag_work(relay, &did_work);

    if (err != POSTBAG_OK)
        (void)fprintf(stderr, "commands: %s\n", postbag_error_text(err));
    if (postbag_step(relay, &next_us) != POSTBAG_OK)
        return TURN_MS; /* the cause has been logged */
    wait_ms = (next_us - port->mono_us(port->ctx) + 999) / 1000;
    if (did_work || wait_ms < 0)
        return 0;
    return wait_ms < TURN_MS ? (int)wait_ms : TURN_MS;
}

static void loop(struct postbag *relay, struct postbag_writer *w)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};

    for (;;) {
        int ready = poll(&input, 1, turn(relay));
        ssize_t got;
        char key;

        must(ready < 0 && errno != EINTR, "poll");
        if (ready <= 0)
            continue;
        got = read(input.fd, &key, 1);
        must(got < 0, "input");
        if (got == 0)
            return;
        if (key != '\n')
            press(w, key);
    }
}

int main(int argc, char **argv)
{
    struct postbag *relay;
    struct postbag_writer *w;
    sqlite3 *db;
    int err;

    must(argc != 3, "usage: mainloop URI DATABASE");
    relay = open_relay(argv[1], argv[2]);
    w = open_writer(relay, argv[2]);
    db = postbag_writer_db(w);
    loop(relay, w);
    /* Unsent messages stay queued for the next run. */
    err = postbag_stop(relay, 5000);
    postbag_writer_close(w);
    must(sqlite3_close(db), "close");
    postbag_close(relay);
    return err == POSTBAG_OK || err == POSTBAG_EAGAIN ? 0 : 1;
}
