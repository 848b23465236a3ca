/* SPDX-License-Identifier: MIT */
/*
 * postbag_demo_firmware DB [URI RUN_DIR [RECEIPT_TOPIC]]
 *
 * A gateway's firmware that runs on a PC. It reads the sensors in turn and stores
 * each reading in one transaction. The engine sends on its own threads. The
 * program stops on SIGTERM or SIGINT, and is also safe to kill. Without a URI it
 * only writes, and leaves the sending to `postbag relay`.
 *
 * stdout has a line for each commit, with its duration in microseconds. stderr has
 * the log, with the syslog level prefixes that systemd reads.
 */
#include <signal.h>
#include <stdio.h>
#include <time.h>

#include "commands.h"
#include "ledger.h"
#include "names.h"
#include "postbag/linux.h"
#include "postbag/paho.h"
#include "postbag/postbag.h"
#include "pump.h"
#include "state.h"

enum { STOP_GRACE_MS = 10000 };

static void log_line(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)fprintf(stderr, "<%d>%s", line->level, line->text);
    if (line->code != POSTBAG_OK)
        (void)fprintf(stderr, " (%s, cause %d)", postbag_error_name(line->code),
            line->cause);
    (void)fputc('\n', stderr);
}

static int fail(const char *what, const struct postbag_fault *why)
{
    (void)fprintf(stderr, "<3>%s: %s\n", what, why->text);
    return why->code;
}

/* ---- the engine -------------------------------------------------------- */

static int make_transport(
    struct postbag_transport **out, const char *uri, const char *client_id)
{
    const struct postbag_paho_config config = {
        .struct_size = sizeof(config),
        .uri = uri,
        .client_id = client_id,
    };
    struct postbag_fault why;
    int err = postbag_paho_new(out, &config, &why);

    return err == POSTBAG_OK ? err : fail("transport", &why);
}

static int open_engine(struct postbag **out, char **argv)
{
    struct postbag_config config = {
        .struct_size = sizeof(config),
        .db_path = argv[1],
        .port = postbag_linux_port(),
        .log = log_line,
        .run_dir = argv[3],
        .source = SOURCE,
        .reply_topics = REPLY_TOPICS,
        .reply_dead = 1,
        .receipt_topic = argv[4], /* may be NULL or "none" */
        .receipt_s = 1,
        /* Reconnecting costs nothing on a wired link, so retry soon and reset the
         * backoff soon. The defaults suit a modem. */
        .reconnect_base_ms = 200,
        .reconnect_cap_ms = 1000,
        .stable_ms = 1000,
    };
    struct postbag_fault why;
    int err = make_transport(&config.transport, argv[2], "host-out");

    if (err != POSTBAG_OK)
        return err;
    err = make_transport(&config.inbound, argv[2], "host-in");
    if (err != POSTBAG_OK) {
        config.transport->ops->destroy(config.transport);
        return err;
    }
    err = postbag_open(out, &config, &why);
    return err == POSTBAG_OK ? err : fail("engine", &why);
}

/* ---- the work ---------------------------------------------------------- */

/* Waits for `ms` and returns 0, or returns 1 as soon as a stop signal arrives. */
static int wait_or_end(const sigset_t *ends, int ms)
{
    const struct timespec time = {
        .tv_sec = ms / 1000,
        .tv_nsec = ms % 1000 * 1000000L,
    };

    return sigtimedwait(ends, NULL, &time) > 0;
}

/* Records one reading. Returns 0 if this machine lacks the sensor. */
static int sample(struct state *s, const struct sensor *sensor)
{
    int64_t begun = ledger_now_us();
    double value;

    if (!sensor->read(&value))
        return 0;
    /* If state_record fails, it logs the error. The next reading replaces the
     * lost one. */
    if (state_record(s, sensor, value) == POSTBAG_OK)
        (void)printf(
            "%s %lld\n", sensor->name, (long long)(ledger_now_us() - begun));
    return 1;
}

static void work(struct state *s, const sigset_t *ends)
{
    int interval_ms = 1000;
    size_t next = 0;
    size_t count;
    const struct sensor *all = sensors_all(&count);

    (void)state_interval_ms(s, &interval_ms);
    while (!wait_or_end(ends, interval_ms)) {
        for (size_t i = 0; i < count && !sample(s, &all[next++ % count]); i++)
            ;
        /* A command may have changed the interval. */
        (void)state_interval_ms(s, &interval_ms);
    }
}

static int run(struct postbag *engine, char *path, const sigset_t *ends)
{
    struct state state = {0};
    int err = commands_register(engine);

    if (err == POSTBAG_OK)
        err = pump_register(engine, path);
    if (err == POSTBAG_OK)
        err = state_open(&state, path, engine);
    if (err == POSTBAG_OK)
        err = postbag_start(engine);
    if (err == POSTBAG_OK) {
        work(&state, ends);
        err = postbag_stop(engine, STOP_GRACE_MS);
        if (err == POSTBAG_EAGAIN)
            err = POSTBAG_OK; /* unsent messages wait for the next run */
    }
    state_close(&state);
    return err;
}

static int write_only(const char *path, const sigset_t *ends)
{
    struct state state = {0};
    int err = state_open(&state, path, NULL);

    if (err == POSTBAG_OK)
        work(&state, ends);
    state_close(&state);
    return err;
}

int main(int argc, char **argv)
{
    struct postbag *engine = NULL;
    sigset_t ends;
    int err;

    if (argc != 2 && argc != 4 && argc != 5) {
        (void)fputs(
            "usage: postbag_demo_firmware DB [URI RUN_DIR [RECEIPT_TOPIC]]\n",
            stderr);
        return 2;
    }
    /* Block the signals before any thread starts, so that all inherit the mask. */
    (void)sigemptyset(&ends);
    (void)sigaddset(&ends, SIGTERM);
    (void)sigaddset(&ends, SIGINT);
    (void)pthread_sigmask(SIG_BLOCK, &ends, NULL);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);

    err = argc == 2 ? write_only(argv[1], &ends) : open_engine(&engine, argv);
    if (err == POSTBAG_OK && engine != NULL)
        err = run(engine, argv[1], &ends);
    postbag_close(engine);
    if (err != POSTBAG_OK)
        (void)fprintf(stderr, "<3>ends: %s\n", postbag_error_text(err));
    return err == POSTBAG_OK ? 0 : 1;
}
