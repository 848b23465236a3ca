/* SPDX-License-Identifier: MIT */
#include "sampling.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "db.h"
#include "hardware.h"
#include "sensors.h"
#include "settings.h"
#include "uptime.h"

/* Add your sensors here. */
static const struct sensor sensors[] = {
    {"level", hardware_level, .limit = "level_max", .hysteresis = 5},
    {"temperature", hardware_temperature, .limit = "temperature_max",
        .hysteresis = 2},
};
enum { SENSORS = sizeof(sensors) / sizeof(sensors[0]) };

static struct sampler {
    pthread_t thread;
    struct postbag_app *app;
    const struct sensor *sensor;
    atomic_int has_measured;
} samplers[SENSORS];
static int started;
static atomic_int must_stop;

static int is_due(struct postbag_writer *w, time_t recorded_at)
{
    int interval_s = 0;
    int failed = postbag_begin(w) || settings_get(w, "interval_s", &interval_s);

    return !db_end(w, failed) && uptime_s() - recorded_at >= interval_s;
}

/* An alarm has its own transaction, so it gets through when the outbox has no more
 * room for readings.  What fails is tried again with the next measurement. */
static void *sample(void *ctx)
{
    struct sampler *s = ctx;
    struct postbag_writer *w = s->app->writer;
    time_t recorded_at = -1;

    while (!must_stop) {
        double value = s->sensor->measure();

        s->has_measured = 1;
        (void)sensor_check_alarm(w, s->app->device, s->sensor, value);
        if ((recorded_at < 0 || is_due(w, recorded_at)) &&
            sensor_record(w, s->app->device, s->sensor, value) == 0)
            recorded_at = uptime_s();
        (void)nanosleep(&(struct timespec){.tv_sec = 1}, NULL);
    }
    return NULL;
}

int sampling_start(struct postbag_app *app)
{
    must_stop = 0;
    for (; started < SENSORS; started++) {
        struct sampler *s = &samplers[started];

        *s = (struct sampler){.app = app, .sensor = &sensors[started]};
        if (pthread_create(&s->thread, NULL, sample, s)) {
            (void)fprintf(
                stderr, "cannot start a thread for %s\n", s->sensor->name);
            return 1;
        }
    }
    return 0;
}

int sampling_has_progressed(void)
{
    for (int i = 0; i < started; i++)
        if (!samplers[i].has_measured)
            return 0;
    for (int i = 0; i < started; i++)
        samplers[i].has_measured = 0;
    return 1;
}

void sampling_stop(void)
{
    must_stop = 1;
    while (started > 0)
        (void)pthread_join(samplers[--started].thread, NULL);
}
