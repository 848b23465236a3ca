/* SPDX-License-Identifier: MIT */
/* A mock of a tank, which is nearly full while its valve is open.  Replace this
 * file with your drivers. */
#include "hardware.h"

#include <math.h>
#include <pthread.h>
#include <time.h>

/* This lock is held for one transfer, which can take long. */
static pthread_mutex_t bus_lock = PTHREAD_MUTEX_INITIALIZER;
static int is_filling;

/* A handler waits for this lock, so it is held only to copy a value. */
static pthread_mutex_t cache_lock = PTHREAD_MUTEX_INITIALIZER;
static double last_level = (double)NAN;

double hardware_level(void)
{
    (void)pthread_mutex_lock(&bus_lock);
    double level = is_filling ? 95 : 50;

    (void)pthread_mutex_lock(&cache_lock);
    last_level = level;
    (void)pthread_mutex_unlock(&cache_lock);
    (void)pthread_mutex_unlock(&bus_lock);
    return level;
}

double hardware_temperature(void)
{
    return 21.5;
}

/* The bus is free during the wait, so that alarms and the main loop go on. */
double hardware_measure_loss(int seconds)
{
    double before = hardware_level();

    (void)nanosleep(&(struct timespec){.tv_sec = seconds}, NULL);
    return before - hardware_level();
}

void hardware_set_valve(int is_open)
{
    (void)pthread_mutex_lock(&bus_lock);
    is_filling = is_open;
    (void)pthread_mutex_unlock(&bus_lock);
}

double hardware_last_level(void)
{
    (void)pthread_mutex_lock(&cache_lock);
    double level = last_level;

    (void)pthread_mutex_unlock(&cache_lock);
    return level;
}
