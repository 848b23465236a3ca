/* SPDX-License-Identifier: MIT */
/*
 * Firmware with many writing threads:  firmware CONFIG THREADS own|shared PERIOD_MS
 *
 * It answers every command.  Its threads start at SIGUSR1, and stop at SIGTERM.  Each
 * commits a state change and a message every PERIOD_MS, or without a pause if that
 * is 0.  About once a second, the message is an alarm.
 *
 * Each transaction prints a line: the payload, the times of its begin and its end in
 * seconds since 1970, and its result.
 */
#include <postbag/app.h>
#include <postbag/linux.h>
#include <pthread.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { MOST_THREADS = 64 };

static struct postbag_app *app;
static int is_shared;
static double period_s;
static atomic_int must_stop;
static atomic_long messages;
static atomic_llong alarm_second;

static void must(int err, const char *what)
{
    if (err == 0)
        return;
    (void)fprintf(stderr, "firmware: error %d: %s\n", err, what);
    _Exit(1);
}

static double now_s(void)
{
    struct timespec now;

    must(clock_gettime(CLOCK_REALTIME, &now), "clock");
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void sleep_until(double s)
{
    const struct timespec until = {
        .tv_sec = (time_t)s, .tv_nsec = (long)((s - (double)(time_t)s) * 1e9)};

    (void)clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &until, NULL);
}

static int change_state(struct postbag_writer *w)
{
    return sqlite3_exec(postbag_writer_db(w),
        "UPDATE state SET changes = changes + 1", NULL, NULL, NULL);
}

static void transact(struct postbag_writer *w)
{
    double begun = now_s();
    long long second = (long long)begun;
    int is_alarm = atomic_exchange(&alarm_second, second) < second;
    char text[32];
    int len = snprintf(text, sizeof(text), "%s-%ld",
        is_alarm ? "alarm" : "reading", ++messages);
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = is_alarm ? "gw/gw1/evt/alarm" : "gw/gw1/data/reading",
        .payload = text,
        .payload_len = (size_t)len,
        .priority = is_alarm ? 3 : 0};
    int err = postbag_end(
        w, postbag_begin(w) || change_state(w) || postbag_put(w, &m, NULL));

    (void)printf("%s %.6f %.6f %d\n", text, begun, now_s(), err);
    if (err != POSTBAG_OK)
        sleep_until(now_s() + 0.01);
}

static struct postbag_writer *open_writer(void)
{
    struct postbag_writer_config config = {.struct_size = sizeof(config),
        .port = postbag_linux_port(),
        .engine = app->engine};
    struct postbag_writer *w;

    must(sqlite3_open(sqlite3_db_filename(app->db, "main"), &config.db) ||
             sqlite3_busy_timeout(config.db, 5000) ||
             sqlite3_exec(
                 config.db, "PRAGMA synchronous = FULL", NULL, NULL, NULL),
        "connection");
    must(postbag_writer_open(&w, &config, NULL), "writer");
    return w;
}

static void *write_all(void *writer)
{
    for (double due = now_s(); !must_stop; due += period_s) {
        sleep_until(due);
        transact(writer);
    }
    return NULL;
}

static enum postbag_outcome on_command(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    return change_state(w) ? POSTBAG_RETRY : postbag_reply_text(w, cmd, "done");
}

static int setup(void *ctx, struct postbag_app *opened)
{
    must(sqlite3_exec(opened->db,
             "CREATE TABLE IF NOT EXISTS state AS SELECT 0 AS changes", NULL,
             NULL, NULL),
        "table");
    return postbag_app_on(opened, "commands", on_command, ctx);
}

static void run_threads(long count, const sigset_t *signals)
{
    pthread_t threads[MOST_THREADS];
    struct postbag_writer *writers[MOST_THREADS];
    int number;

    for (long i = 0; i < count; i++)
        writers[i] = is_shared ? app->writer : open_writer();
    must(sigwait(signals, &number), "sigwait");
    for (long i = 0; i < count; i++)
        must(pthread_create(&threads[i], NULL, write_all, writers[i]), "start");
    while (number != SIGTERM)
        must(sigwait(signals, &number), "sigwait");
    must_stop = 1;
    for (long i = 0; i < count; i++)
        must(pthread_join(threads[i], NULL), "join");
    for (long i = 0; i < count && !is_shared; i++) {
        sqlite3 *db = postbag_writer_db(writers[i]);

        postbag_writer_close(writers[i]);
        must(sqlite3_close(db), "close");
    }
}

int main(int argc, char **argv)
{
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    sigset_t signals;

    must(argc != 5, "usage: firmware CONFIG THREADS own|shared PERIOD_MS");
    long count = strtol(argv[2], NULL, 10);

    must(count > MOST_THREADS, "too many threads");
    is_shared = strcmp(argv[3], "shared") == 0;
    period_s = strtod(argv[4], NULL) / 1000;
    must(setvbuf(stdout, NULL, _IOLBF, 0) || sigemptyset(&signals) ||
             sigaddset(&signals, SIGUSR1) || sigaddset(&signals, SIGTERM) ||
             pthread_sigmask(SIG_BLOCK, &signals, NULL),
        "signals");
    must(postbag_app_open_file(&app, argv[1], &config), "open");
    run_threads(count, &signals);
    return postbag_app_close(app, 20000) != POSTBAG_OK;
}
