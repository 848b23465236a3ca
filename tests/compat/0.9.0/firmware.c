/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.9.0 changed: a thread can hand its
 * transaction over, and then wait for the write lock on another writer.
 *
 *   BROKER=URI firmware DB    nothing must listen at that URI
 */
#include <postbag/app.h>
#include <postbag/linux.h>
#include <pthread.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>

#define REQUIRE(condition) require(condition, #condition)

static void require(int holds, const char *what)
{
    if (holds)
        return;
    (void)fprintf(stderr, "failed: %s\n", what);
    abort();
}

static int print_row(void *ctx, int count, char **values, char **names)
{
    (void)ctx;
    (void)count;
    (void)printf("%s %s\n", names[0], values[0]);
    return 0;
}

/* The pause lets the main thread meet the lock.  If that thread is late, the
 * output is the same. */
static void *commit_later(void *w)
{
    (void)sqlite3_sleep(100);
    REQUIRE(postbag_commit(w) == POSTBAG_OK);
    return NULL;
}

int main(int argc, char **argv)
{
    const char *uri = getenv("BROKER");
    struct postbag_writer_config config = {
        .struct_size = sizeof(config), .port = postbag_linux_port()};
    struct postbag_writer *w;
    struct postbag_app *app;
    pthread_t other;

    REQUIRE(argc == 2 && uri != NULL);
    REQUIRE(postbag_app_open(&app, argv[1], uri, "gw1", NULL) == POSTBAG_OK);
    REQUIRE(sqlite3_open(argv[1], &config.db) == SQLITE_OK);
    REQUIRE(sqlite3_busy_timeout(config.db, 60000) == SQLITE_OK);
    REQUIRE(postbag_writer_open(&w, &config, NULL) == POSTBAG_OK);

    REQUIRE(postbag_begin(app->writer) == POSTBAG_OK);
    REQUIRE(postbag_put_text(app->writer, "t", "handed over") == POSTBAG_OK);
    REQUIRE(pthread_create(&other, NULL, commit_later, app->writer) == 0);
    REQUIRE(postbag_begin(w) == POSTBAG_OK);
    REQUIRE(postbag_end(w, postbag_put_text(w, "t", "waited")) == POSTBAG_OK);
    REQUIRE(pthread_join(other, NULL) == 0);

    REQUIRE(sqlite3_exec(app->db, "SELECT payload FROM outbox ORDER BY seq",
                print_row, NULL, NULL) == SQLITE_OK);
    postbag_writer_close(w);
    REQUIRE(sqlite3_close(config.db) == SQLITE_OK);
    REQUIRE(postbag_app_close(app, 0) == POSTBAG_EAGAIN);
    return 0;
}
