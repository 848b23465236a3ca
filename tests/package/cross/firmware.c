/* SPDX-License-Identifier: MIT */
/*
 * A firmware that reports its memory use:  cross_firmware URI DATABASE COUNT
 *
 * It puts COUNT messages of 200 bytes, ten per transaction, and steps the engine
 * until the broker has them. Its wall clock is fixed in 2040, to test dates beyond
 * the 32-bit limit of 2038.
 *
 * It prints its peak stack use and its peak heap use as JSON. The heap is measured
 * between calls of Postbag, and includes SQLite, Paho and OpenSSL.
 */
#include <malloc.h>
#include <pthread.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "postbag/linux.h"
#include "postbag/paho.h"
#include "postbag/stats.h"

_Static_assert(sizeof(time_t) == 8, "time does not end in 2038");

enum { STACK = 512 * 1024, PAINT = 0xa5, BATCH = 10 };

static _Alignas(65536) unsigned char stack[STACK];
static struct postbag_fault why;
static struct postbag_port port;
static size_t most_heap;

static void must(int err, const char *text)
{
    struct mallinfo2 heap = mallinfo2();

    if (heap.uordblks + heap.hblkhd > most_heap)
        most_heap = heap.uordblks + heap.hblkhd;
    if (err == 0)
        return;
    (void)fprintf(stderr, "error %d: %s\n", err, text);
    exit(1);
}

static int64_t in_2040(void *ctx)
{
    (void)ctx;
    return INT64_C(2208988800000);
}

static struct postbag *open_engine(const char *uri, const char *path)
{
    struct postbag_paho_config broker = {
        .struct_size = sizeof(broker), .uri = uri, .client_id = "firmware"};
    struct postbag_config config = {.struct_size = sizeof(config),
        .db_path = path,
        .port = &port,
        .run_dir = "none"};
    struct postbag *engine;

    must(postbag_paho_new(&config.transport, &broker, &why), why.text);
    must(postbag_open(&engine, &config, &why), why.text);
    return engine;
}

static struct postbag_writer *open_writer(
    struct postbag *engine, const char *path)
{
    struct postbag_writer_config config = {.struct_size = sizeof(config),
        .engine = engine,
        .port = &port,
        .allow_no_busy_timeout = 1};
    struct postbag_writer *w;

    must(sqlite3_open(path, &config.db), path);
    must(sqlite3_exec(config.db,
             "PRAGMA cache_size = -64; PRAGMA wal_autocheckpoint = 0", NULL,
             NULL, NULL),
        path);
    must(postbag_writer_open(&w, &config, &why), why.text);
    return w;
}

static void put(struct postbag_writer *w, unsigned long first)
{
    char text[201];
    struct postbag_message m = {.struct_size = sizeof(m),
        .topic = "firmware",
        .payload = text,
        .payload_len = sizeof(text) - 1};

    must(postbag_begin(w), postbag_writer_fault(w)->text);
    for (unsigned long i = first; i < first + BATCH; i++) {
        (void)snprintf(text, sizeof(text), "%200lu", i);
        must(postbag_put(w, &m, NULL), postbag_writer_fault(w)->text);
    }
    must(postbag_commit(w), postbag_writer_fault(w)->text);
}

static void *live(void *arg)
{
    char **argv = arg;
    unsigned long count = strtoul(argv[3], NULL, 10);
    struct postbag *engine = open_engine(argv[1], argv[2]);
    struct postbag_writer *w = open_writer(engine, argv[2]);
    struct sqlite3 *db = postbag_writer_db(w);
    struct postbag_stats stats = {.struct_size = sizeof(stats)};
    const struct timespec tick = {.tv_nsec = 1000 * 1000L};
    int64_t next_us;

    for (unsigned long next = 0; stats.delivered < count; next += BATCH) {
        if (next < count)
            put(w, next);
        else
            (void)nanosleep(&tick, NULL);
        must(postbag_step(engine, &next_us), "step");
        must(postbag_stats(engine, &stats), "stats");
    }
    must(postbag_stop(engine, 5000), "stop");
    postbag_writer_close(w);
    must(sqlite3_close(db), "close");
    postbag_close(engine);
    return NULL;
}

int main(int argc, char **argv)
{
    size_t untouched = 0;
    pthread_attr_t attributes;
    pthread_t thread;

    must(argc != 4, "usage: cross_firmware URI DATABASE COUNT");
    port = *postbag_linux_port();
    port.wall_ms = in_2040;
    memset(stack, PAINT, sizeof(stack));
    must(pthread_attr_init(&attributes), "thread");
    must(pthread_attr_setstack(&attributes, stack, sizeof(stack)), "thread");
    must(pthread_create(&thread, &attributes, live, argv), "thread");
    must(pthread_join(thread, NULL), "thread");
    while (stack[untouched] == PAINT)
        untouched++;
    (void)printf("{\"heap\": %zu, \"stack\": %zu}\n", most_heap,
        sizeof(stack) - untouched);
    return 0;
}
