/* SPDX-License-Identifier: MIT */
/* Sensor threads take 1,000 readings a second.  The main thread commits them
 * every 100 ms, in one message.  Argument: a file from postbag setup.
 *
 * A failed commit is retried, which can repeat readings after POSTBAG_EIO.  A full
 * buffer drops new readings, and the next message says how many. */
#define _POSIX_C_SOURCE 200809L
#include <postbag/app.h>
#include <pthread.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

/* The buffer outlasts a stall of 8 s.  A batch fits into max_payload. */
enum { SENSORS = 4, CAPACITY = 8000, BATCH = 1000, READING_BYTES = 56 };

struct reading {
    long long time_ms;
    int sensor, value;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct reading buffer[CAPACITY]; /* oldest first */
static size_t waiting;
static unsigned long dropped; /* not yet reported in a message */
static atomic_int must_stop, must_reconnect, link_signal;

static void on_signal(int number)
{
    if (number == SIGHUP) /* a certificate or password was renewed */
        must_reconnect = 1;
    else if (number == SIGUSR1 || number == SIGUSR2) /* network up, down */
        link_signal = number;
    else
        must_stop = 1;
}

static void pass_on_signals(struct postbag *engine)
{
    int number = atomic_exchange(&link_signal, 0);

    if (number)
        postbag_link_hint(engine, number == SIGUSR1);
    if (atomic_exchange(&must_reconnect, 0))
        postbag_reconnect(engine);
}

/* Any thread may call this.  It never waits for the disk. */
static void add_reading(int sensor, int value)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_REALTIME, &now);
    pthread_mutex_lock(&lock);
    if (waiting < CAPACITY)
        buffer[waiting++] = (struct reading){
            now.tv_sec * 1000LL + now.tv_nsec / 1000000, sensor, value};
    else if (dropped++ == 0)
        (void)fputs("the buffer is full: dropping readings\n", stderr);
    pthread_mutex_unlock(&lock);
}

/* Advances `tick` by `ms`, and sleeps until then. */
static void wait_tick(struct timespec *tick, long ms)
{
    tick->tv_nsec += ms * 1000000;
    tick->tv_sec += tick->tv_nsec / 1000000000;
    tick->tv_nsec %= 1000000000;
    (void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, tick, NULL);
}

static void *run_sensor(void *number)
{
    struct timespec tick;
    int value = 0;

    (void)clock_gettime(CLOCK_MONOTONIC, &tick);
    for (; !must_stop; wait_tick(&tick, 4)) {
        value = value % 1000000000 + 1; /* in place of a measurement */
        add_reading(*(int *)number, value);
    }
    return NULL;
}

/* Stores each sensor's latest value and the message, or neither. */
static int store(struct postbag_app *app, const char *json)
{
    const char *sql =
        "INSERT OR REPLACE INTO latest SELECT"
        " json_extract(value, '$[0]'), json_extract(value, '$[2]')"
        " FROM json_each(?1, '$.readings')";
    sqlite3_stmt *s = NULL;
    char topic[300];

    (void)snprintf(topic, sizeof(topic), "gw/%s/data/readings", app->device);
    int failed = postbag_begin(app->writer) ||
                 sqlite3_prepare_v2(app->db, sql, -1, &s, NULL) ||
                 sqlite3_bind_text(s, 1, json, -1, SQLITE_STATIC) ||
                 sqlite3_step(s) != SQLITE_DONE ||
                 postbag_put_text(app->writer, topic, json);

    (void)sqlite3_finalize(s); /* before postbag_end lets another thread in */
    int err = postbag_end(app->writer, failed);

    if (err)
        (void)fprintf(stderr, "%s\n", postbag_writer_fault(app->writer)->text);
    return err;
}

/* Commits the oldest readings, like {"dropped":0,"readings":[[2,TIME,17]]}.
 * Returns how many, or -1 if that failed.  They then stay in the buffer. */
static int commit_batch(struct postbag_app *app)
{
    static char json[64 + BATCH * READING_BYTES];

    pthread_mutex_lock(&lock);
    size_t count = waiting < BATCH ? waiting : BATCH;
    unsigned long lost = dropped;
    pthread_mutex_unlock(&lock);
    if (count == 0)
        return 0;

    /* Sensors only append, so these readings need no lock. */
    int len = sprintf(json, "{\"dropped\":%lu,\"readings\":[", lost);
    for (size_t i = 0; i < count; i++)
        len += sprintf(json + len, "[%d,%lld,%d]%s", buffer[i].sensor,
            buffer[i].time_ms, buffer[i].value, i + 1 < count ? "," : "]}");
    if (store(app, json))
        return -1;

    pthread_mutex_lock(&lock);
    waiting -= count;
    dropped -= lost;
    memmove(buffer, buffer + count, waiting * sizeof(*buffer));
    pthread_mutex_unlock(&lock);
    return (int)count;
}

static int setup(void *ctx, struct postbag_app *app)
{
    const char *sql = "CREATE TABLE IF NOT EXISTS"
                      " latest(sensor INTEGER PRIMARY KEY, value INTEGER)";

    (void)ctx;
    return sqlite3_exec(app->db, sql, NULL, NULL, NULL) ? POSTBAG_EIO : 0;
}

int main(int argc, char **argv)
{
    const char *path = argc > 1 ? argv[1] : "/etc/postbag/gateway.ini";
    struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = setup};
    struct sigaction action = {.sa_handler = on_signal};
    struct postbag_app *app;
    struct timespec tick;
    pthread_t threads[SENSORS];
    int numbers[SENSORS] = {1, 2, 3, 4};
    int started = 0;

    if (sigaction(SIGTERM, &action, NULL) || sigaction(SIGINT, &action, NULL) ||
        sigaction(SIGHUP, &action, NULL) || sigaction(SIGUSR1, &action, NULL) ||
        sigaction(SIGUSR2, &action, NULL) ||
        postbag_app_open_file(&app, path, &config))
        return 1;
    while (started < SENSORS && pthread_create(&threads[started], NULL,
                                    run_sensor, &numbers[started]) == 0)
        started++;
    if (started < SENSORS) {
        (void)fputs("cannot start a sensor's thread\n", stderr);
        must_stop = 1;
    }
    while (!must_stop) {
        pass_on_signals(app->engine);
        (void)clock_gettime(CLOCK_MONOTONIC, &tick);
        int count = commit_batch(app);

        if (count < BATCH) /* a full batch means that more are waiting */
            wait_tick(&tick, count < 0 ? 1000 : 100);
    }
    for (int i = 0; i < started; i++)
        (void)pthread_join(threads[i], NULL);
    while (commit_batch(app) > 0)
        continue;
    if (waiting + dropped > 0)
        (void)fprintf(stderr, "%lu readings are lost\n", waiting + dropped);
    return postbag_app_close(app, 10000) || waiting > 0 || started < SENSORS;
}
