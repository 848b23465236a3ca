/* SPDX-License-Identifier: MIT */
/*
 * A firmware with many writing threads and a command handler.  Its argument is a
 * configuration file.  It takes one order from each line of its standard input:
 *
 *   own THREADS PAUSE_MS     start threads that each have their own writer
 *   shared THREADS PAUSE_MS  start threads that share app->writer
 *   rest                     end those threads, and print what each has done
 *   alarm NUMBER             commit an urgent message
 *   go                       let the handler of the command "hold" return
 *
 * It closes Postbag at the end of its input.  Times are those of the wall clock.
 */
#include <pthread.h>
#include <semaphore.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "postbag/app.h"
#include "postbag/linux.h"

enum { MAX_THREADS = 16, TEXT_BYTES = 128, WAIT_MS = 5000, ALARM_PRIORITY = 3 };
/* Of every CYCLE transactions, a thread spoils these two on purpose. */
enum { CYCLE = 7, GIVES_UP = 3, PUTS_BADLY = 5 };

struct sensor {
    pthread_t thread;
    struct postbag_writer *writer;
    double longest_s; /* the longest transaction, with its wait */
    int stored, errors;
};

static struct postbag_app *app;
static struct sensor sensors[MAX_THREADS];
static long sensor_count, pause_ms;
static atomic_int is_resting;
static sem_t go;

static void must(int err, const char *what)
{
    if (err == 0)
        return;
    (void)fprintf(stderr, "firmware: %s: error %d\n", what, err);
    exit(1);
}

static double now_s(void)
{
    struct timespec t = {0};

    (void)clock_gettime(CLOCK_REALTIME, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* Writes the row and the message of one reading or alarm. */
static int write_both(struct postbag_writer *w, const char *topic,
    const char *name, unsigned priority)
{
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = name,
        .payload_len = strlen(name),
        .priority = priority};
    char sql[2 * TEXT_BYTES];

    (void)snprintf(sql, sizeof(sql), "INSERT INTO state VALUES ('%s')", name);
    return sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL) ||
           postbag_put(w, &m, NULL);
}

/* Runs one transaction, and counts an error if its result is not the planned one. */
static void take_reading(struct sensor *s, int number)
{
    const int step = number % CYCLE;
    const int is_spoilt = step == GIVES_UP || step == PUTS_BADLY;
    const double began_s = now_s();
    char name[TEXT_BYTES];

    (void)snprintf(name, sizeof(name), "%s %d %d",
        is_spoilt ? "spoilt" : "reading", (int)(s - sensors), number);
    int failed = postbag_begin(s->writer) ||
                 write_both(s->writer, "gw/gw1/data", name, 0);
    int is_wrong = failed;

    if (!failed && step == PUTS_BADLY)
        is_wrong = postbag_put_text(s->writer, "gw/#", name) != POSTBAG_EINVAL;
    int err = postbag_end(s->writer, failed || is_spoilt);
    const struct postbag_fault *why = postbag_writer_fault(s->writer);
    const double took_s = now_s() - began_s;

    is_wrong |= (err != POSTBAG_OK) != is_spoilt;
    is_wrong |= step == PUTS_BADLY && strstr(why->text, "topic") == NULL;
    if (is_wrong)
        (void)fprintf(stderr, "firmware: %s: %d, %s\n", name, err, why->text);
    s->errors += is_wrong;
    s->stored += err == POSTBAG_OK;
    if (took_s > s->longest_s)
        s->longest_s = took_s;
}

static void *run_sensor(void *sensor)
{
    const struct timespec pause = {
        .tv_sec = pause_ms / 1000, .tv_nsec = pause_ms % 1000 * 1000000};

    for (int number = 0; !is_resting; number++) {
        take_reading(sensor, number);
        if (pause_ms > 0)
            (void)nanosleep(&pause, NULL);
    }
    return NULL;
}

static struct postbag_writer *open_own_writer(void)
{
    struct postbag_writer_config config = {.struct_size = sizeof(config),
        .port = postbag_linux_port(),
        .engine = app->engine};
    struct postbag_writer *w = NULL;

    must(
        sqlite3_open(sqlite3_db_filename(app->db, "main"), &config.db), "open");
    must(sqlite3_busy_timeout(config.db, WAIT_MS), "set the timeout");
    must(postbag_writer_open(&w, &config, NULL), "open a writer");
    return w;
}

static void start_sensors(const char *numbers, int is_shared)
{
    char *rest = NULL;

    sensor_count = strtol(numbers, &rest, 10);
    pause_ms = strtol(rest, NULL, 10);
    must(sensor_count > MAX_THREADS, "too many threads");
    is_resting = 0;
    for (int i = 0; i < sensor_count; i++)
        sensors[i] = (struct sensor){
            .writer = is_shared ? app->writer : open_own_writer()};
    for (int i = 0; i < sensor_count; i++)
        must(pthread_create(&sensors[i].thread, NULL, run_sensor, &sensors[i]),
            "start a thread");
}

static void end_sensors(void)
{
    is_resting = 1;
    for (int i = 0; i < sensor_count; i++) {
        struct sensor *s = &sensors[i];

        must(pthread_join(s->thread, NULL), "end a thread");
        (void)printf("thread %d %d %f\n", s->stored, s->errors, s->longest_s);
        if (s->writer != app->writer) {
            struct sqlite3 *db = postbag_writer_db(s->writer);

            postbag_writer_close(s->writer);
            must(sqlite3_close(db), "close a connection");
        }
    }
    sensor_count = 0;
    (void)puts("resting");
}

static void raise_alarm(const char *name)
{
    int failed = postbag_begin(app->writer) ||
                 write_both(app->writer, "gw/gw1/alarm", name, ALARM_PRIORITY);

    if (postbag_end(app->writer, failed))
        (void)fprintf(stderr, "firmware: %s: %s\n", name,
            postbag_writer_fault(app->writer)->text);
    else
        (void)printf("%s at %f\n", name, now_s());
}

/* Stores the command's ID as its effect, and replies with the ID. */
static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    char id[TEXT_BYTES];
    char sql[2 * TEXT_BYTES];

    (void)ctx;
    (void)snprintf(
        id, sizeof(id), "%.*s", (int)cmd->id_len, (const char *)cmd->id);
    (void)sqlite3_snprintf(
        (int)sizeof(sql), sql, "INSERT INTO effect VALUES (%Q)", id);
    if (sqlite3_exec(postbag_writer_db(w), sql, NULL, NULL, NULL) != SQLITE_OK)
        return POSTBAG_RETRY;
    if (strcmp(cmd->name, "hold") == 0) {
        (void)puts("holding");
        must(sem_wait(&go), "hold");
    }
    return postbag_reply_text(w, cmd, id);
}

static int set_up(void *ctx, struct postbag_app *opened)
{
    (void)ctx;
    must(sqlite3_exec(opened->db,
             "CREATE TABLE IF NOT EXISTS state(name TEXT);"
             "CREATE TABLE IF NOT EXISTS effect(id TEXT)",
             NULL, NULL, NULL),
        "create the tables");
    return postbag_app_on(opened, "commands", handle, NULL);
}

/* Returns the text after `word` if the line starts with it, or else NULL. */
static const char *after(const char *line, const char *word)
{
    return strncmp(line, word, strlen(word)) == 0 ? line + strlen(word) : NULL;
}

static void obey(const char *line)
{
    if (after(line, "own "))
        start_sensors(after(line, "own "), 0);
    else if (after(line, "shared "))
        start_sensors(after(line, "shared "), 1);
    else if (after(line, "rest"))
        end_sensors();
    else if (after(line, "alarm "))
        raise_alarm(line);
    else if (after(line, "go"))
        must(sem_post(&go), "go");
    else
        must(1, line);
}

int main(int argc, char **argv)
{
    const struct postbag_app_config config = {
        .struct_size = sizeof(config), .setup = set_up};
    char line[TEXT_BYTES];

    must(argc != 2, "the argument is a configuration file");
    must(setvbuf(stdout, NULL, _IOLBF, 0), "buffer the output");
    must(sem_init(&go, 0, 0), "create a semaphore");
    must(postbag_app_open_file(&app, argv[1], &config), "open");
    (void)puts("ready");
    while (fgets(line, sizeof(line), stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        obey(line);
    }
    end_sensors();
    return postbag_app_close(app, WAIT_MS) != POSTBAG_OK;
}
