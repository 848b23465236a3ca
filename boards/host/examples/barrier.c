/* SPDX-License-Identifier: MIT */
/*
 * A barrier that opens at most once for each command, for a server that knows nothing
 * of Postbag.  The options are set in C.  Run it as: barrier tcp://HOST:1883 NAME
 *
 * The server publishes {"reqId":"r1","pulseMs":500} on acme/NAME/down, without RETAIN.
 * It gets one reply on acme/NAME/ack, such as {"reqId":"r1","result":"ok"}.  A repeat
 * gets the same reply again.  The results are:
 *
 *   ok           The barrier has moved once.
 *   invalid      It has not moved, because pulseMs is wrong.
 *   too late     It has not moved, because the command has waited for over 5 s.
 *   interrupted  It may have moved.  The driver failed, or the process ended.
 *
 * A command is on disk before we get it.  So if the process ends before it has stored
 * the result, the next start finds the command, and does not run it.
 */
#include <fcntl.h>
#include <poll.h>
#include <postbag/app.h>
#include <postbag/inbox.h>
#include <postbag/linux.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/un.h>

enum { POLL_MS = 50, RETRY_MS = 1000, MAX_WAIT_MS = 5000, TOPIC_BYTES = 300 };

static struct postbag_app *app;
static char down_topic[TOPIC_BYTES], ack_topic[TOPIC_BYTES];
static uint8_t boot[16];   /* the id of this boot */
static int64_t started_ms; /* when this process began, in time since boot */
static volatile sig_atomic_t is_stopping;

static int64_t now_ms(void)
{
    const struct postbag_port *port = postbag_linux_port();

    return port->mono_us(port->ctx) / 1000;
}

/* Stands for your driver.  Returns 0 on success.  A kill can come in the middle, so
 * the hardware itself must end the pulse. */
static int pulse(int ms)
{
    (void)printf("pulse %d\n", ms);
    (void)fflush(stdout);
    return poll(NULL, 0, ms);
}

/* ---- Commands ---- */

/* Runs the command if it may run, and returns its result.  Returns NULL if the
 * database cannot be read; nothing has moved then. */
static const char *run_command(const struct postbag_command *cmd)
{
    sqlite3_stmt *s = NULL;
    int has_row =
        sqlite3_prepare_v2(app->db,
            "SELECT boot IS ?2, mono_ms,"
            " iif(json_type(CAST(payload AS TEXT), '$.pulseMs') = 'integer',"
            " json_extract(CAST(payload AS TEXT), '$.pulseMs'), 0)"
            " FROM inbox WHERE arrival = ?1",
            -1, &s, NULL) == SQLITE_OK &&
        sqlite3_bind_int64(s, 1, cmd->arrival) == SQLITE_OK &&
        sqlite3_bind_blob(s, 2, boot, sizeof(boot), NULL) == SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW;
    int is_of_this_boot = has_row && sqlite3_column_int(s, 0);
    int64_t arrived_ms = has_row ? sqlite3_column_int64(s, 1) : 0;
    int64_t pulse_ms = has_row ? sqlite3_column_int64(s, 2) : 0;

    (void)sqlite3_finalize(s);
    if (!has_row)
        return NULL;
    if (!is_of_this_boot || arrived_ms <= started_ms)
        return "interrupted";
    if (pulse_ms < 1 || pulse_ms > 10000)
        return "invalid";
    if (now_ms() - arrived_ms > MAX_WAIT_MS)
        return "too late";
    return pulse((int)pulse_ms) == 0 ? "ok" : "interrupted";
}

/* Queues the reply in the open transaction, even if the outbox is full. */
static int reply(const struct postbag_command *cmd, const char *result)
{
    struct postbag_message m = {.struct_size = sizeof(m)};
    sqlite3_stmt *s = NULL;
    int err = POSTBAG_EIO;

    if (sqlite3_prepare_v2(app->db,
            "SELECT json_object('reqId', json_extract(?1, '$.reqId'),"
            " 'result', ?2)",
            -1, &s, NULL) == SQLITE_OK &&
        sqlite3_bind_text(s, 1, cmd->payload, (int)cmd->payload_len, NULL) ==
            SQLITE_OK &&
        sqlite3_bind_text(s, 2, result, -1, NULL) == SQLITE_OK &&
        sqlite3_step(s) == SQLITE_ROW)
        m.payload = sqlite3_column_text(s, 0);
    if (m.payload != NULL) {
        m.payload_len = strlen(m.payload);
        err = postbag_reply_or_keep(app->writer, cmd, &m);
    }
    (void)sqlite3_finalize(s);
    /* An id that fits into no reply must not block the later commands. */
    return err == POSTBAG_ETOOBIG ? POSTBAG_OK : err;
}

/* Commits the reply and the end of the command together.  It keeps trying, because
 * the command would otherwise be pulled again, and run twice. */
static void finish(const struct postbag_command *cmd, const char *result)
{
    struct postbag_writer *w = app->writer;

    for (;;) {
        int err = postbag_begin(w) || reply(cmd, result)
                      ? POSTBAG_EIO
                      : postbag_inbox_done(w, cmd->arrival);

        /* ENOTFOUND means that an operator has discarded the command. */
        if (postbag_end(w, err) == POSTBAG_OK || err == POSTBAG_ENOTFOUND ||
            is_stopping)
            return;
        (void)fprintf(
            stderr, "cannot store: %s\n", postbag_writer_fault(w)->text);
        (void)poll(NULL, 0, RETRY_MS);
    }
}

static void run(void)
{
    while (!is_stopping) {
        struct postbag_command cmd = {.struct_size = sizeof(cmd)};
        const char *result = NULL;

        if (postbag_inbox_next(app->writer, "barrier", &cmd) == POSTBAG_OK)
            result = run_command(&cmd);
        if (result != NULL)
            finish(&cmd, result);
        else
            (void)poll(NULL, 0, POLL_MS);
    }
}

/* ---- Starting and stopping ---- */

/* Two copies of this program would both move the barrier.  Only one process can bind
 * this name, from whichever folder.  Each container has its own names, so we also
 * lock a file.  Both last until the process ends, even by a kill. */
static int lock_out_other_copies(void)
{
    /* This selects one of several mock barriers. */
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread runs yet */
    const char *mock = getenv("MOCK_HARDWARE");
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    int claim = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int fd = open("barrier.lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);

    (void)snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1, "barrier/%s",
        mock ? mock : "");
    if (claim >= 0 && fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0 &&
        bind(claim, (struct sockaddr *)&name, sizeof(name)) == 0)
        return 0;
    perror("cannot lock the barrier; does another copy run?");
    return 1;
}

/* The consumer has no handler, so its commands wait until run() pulls them. */
static int subscribe(void *ctx, struct postbag_app *opening)
{
    const struct postbag_consumer_options options = {
        .struct_size = sizeof(options),
        .reply_topic = ack_topic,
        .reply_priority = 1};
    int err = postbag_on(opening->engine, "barrier", down_topic, NULL, ctx);

    return err ? err : postbag_on_options(opening->engine, "barrier", &options);
}

static int open_postbag(const char *uri, const char *name)
{
    const struct postbag_config options = {.struct_size = sizeof(options),
        .envelope = "raw",
        .single_connection = 1,
        /* The broker must not keep a command until the barrier is back. */
        .clean_session = 1,
        .identity = "json:$.reqId",
        .reply_topics = ack_topic,
        .reconnect_cap_ms = 5000};
    const struct postbag_paho_config mqtt = {
        .struct_size = sizeof(mqtt), .mqtt_version = 4};
    const struct postbag_app_config config = {.struct_size = sizeof(config),
        .options = &options,
        .mqtt = &mqtt,
        .setup = subscribe};

    (void)snprintf(down_topic, TOPIC_BYTES, "acme/%s/down", name);
    (void)snprintf(ack_topic, TOPIC_BYTES, "acme/%s/ack", name);
    return postbag_app_open(&app, "barrier.db", uri, name, &config);
}

static void stop(int signal_number)
{
    (void)signal_number;
    is_stopping = 1;
}

int main(int argc, char **argv)
{
    const struct postbag_port *port = postbag_linux_port();

    if (argc != 3 || strpbrk(argv[2], "/+#,") != NULL) {
        (void)fputs("usage: barrier URI NAME\n", stderr);
        return 2;
    }
    (void)signal(SIGTERM, stop);
    (void)signal(SIGINT, stop);
    if (lock_out_other_copies() || port->boot_id(port->ctx, boot))
        return 1;
    started_ms = now_ms();
    if (open_postbag(argv[1], argv[2]))
        return 1; /* Postbag has logged the cause. */
    run();
    (void)postbag_app_close(app, 5000);
    return 0;
}
