/* SPDX-License-Identifier: MIT */
/*
 * Firmware that uses what release 0.8.0 added: a thread that ends inside its
 * transaction leaves the writer usable, and a port has three more functions.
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

static void *abandon_transaction(void *w)
{
    REQUIRE(postbag_begin(w) == POSTBAG_OK);
    REQUIRE(postbag_put_text(w, "t", "undone") == POSTBAG_OK);
    return NULL;
}

/* This thread has the write lock, so the call fails. */
static void begin_on_a_second_writer(const char *path)
{
    const struct postbag_port port = *postbag_linux_port();
    struct postbag_writer_config config = {
        .struct_size = sizeof(config), .port = &port};
    struct postbag_writer *w;

    REQUIRE(port.struct_size == sizeof(port));
    REQUIRE(port.at_thread_exit && port.defer_cancel && port.test_cancel);
    REQUIRE(sqlite3_open(path, &config.db) == SQLITE_OK);
    REQUIRE(sqlite3_busy_timeout(config.db, 100) == SQLITE_OK);
    REQUIRE(postbag_writer_open(&w, &config, NULL) == POSTBAG_OK);
    (void)printf("busy %d\n", postbag_begin(w) == POSTBAG_EBUSY);
    postbag_writer_close(w);
    REQUIRE(sqlite3_close(config.db) == SQLITE_OK);
}

int main(int argc, char **argv)
{
    const char *uri = getenv("BROKER");
    struct postbag_app *app;
    pthread_t other;

    REQUIRE(argc == 2 && uri != NULL);
    REQUIRE(postbag_app_open(&app, argv[1], uri, "gw1", NULL) == POSTBAG_OK);
    struct postbag_writer *w = app->writer;

    REQUIRE(pthread_create(&other, NULL, abandon_transaction, w) == 0);
    REQUIRE(pthread_join(other, NULL) == 0);
    postbag_rollback(w);
    REQUIRE(postbag_begin(w) == POSTBAG_OK);
    begin_on_a_second_writer(argv[1]);
    REQUIRE(postbag_end(w, postbag_put_text(w, "t", "kept")) == POSTBAG_OK);
    REQUIRE(sqlite3_exec(app->db, "SELECT payload FROM outbox", print_row, NULL,
                NULL) == SQLITE_OK);
    REQUIRE(postbag_app_close(app, 0) == POSTBAG_EAGAIN);
    return 0;
}
