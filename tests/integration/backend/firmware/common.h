/* SPDX-License-Identifier: MIT */
/* What the C programs with actions share.  They run the relay in their own process. */
#ifndef POSTBAG_TESTS_FIRMWARE_COMMON_H
#define POSTBAG_TESTS_FIRMWARE_COMMON_H

#include <postbag/app.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <string.h>
#include <time.h>

enum { SECOND_COPY = 3 }; /* an exit code */

static atomic_int is_exiting;

static inline void sleep_ms(long ms)
{
    const struct timespec span = {
        .tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};

    (void)nanosleep(&span, NULL);
}

/* Binds `text` as ?1.  Returns SQLITE_ROW, SQLITE_DONE or an error. */
static inline int step(
    struct postbag_writer *w, const char *sql, const char *text, size_t len)
{
    sqlite3_stmt *s = NULL;
    int result = sqlite3_prepare_v2(postbag_writer_db(w), sql, -1, &s, NULL);

    if (result == SQLITE_OK)
        result = sqlite3_bind_text(s, 1, text, (int)len, SQLITE_STATIC);
    if (result == SQLITE_OK)
        result = sqlite3_step(s);
    (void)sqlite3_finalize(s);
    return result;
}

/* Runs until SIGTERM, and returns the exit code. */
static inline int serve(
    const char *path, int (*setup)(void *ctx, struct postbag_app *app))
{
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct postbag_app *app;
    sigset_t signals;
    int received;

    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGTERM);
    (void)pthread_sigmask(SIG_BLOCK, &signals, NULL);
    int err = postbag_app_open_file(&app, path, &config);
    if (err != POSTBAG_OK)
        return err == POSTBAG_EBUSY ? SECOND_COPY : 1;
    (void)sigwait(&signals, &received);
    is_exiting = 1;
    (void)postbag_app_close(app, 0);
    return 0;
}

#endif
