/* SPDX-License-Identifier: MIT */
/* A mock of a tank, which is nearly full while its valve is open.  Replace this
 * file with your drivers. */
#include "hardware.h"

#include <pthread.h>
#include <time.h>

/* This lock is held for one transfer, which can take long. */
static pthread_mutex_t bus_lock = PTHREAD_MUTEX_INITIALIZER;
static int is_filling;
static atomic_int is_motor_on;

double hardware_level(void)
{
    (void)pthread_mutex_lock(&bus_lock);
    double level = is_filling ? 95 : 50;

    (void)pthread_mutex_unlock(&bus_lock);
    return level;
}

double hardware_temperature(void)
{
    return 21.5;
}

void hardware_set_valve(int is_open)
{
    (void)pthread_mutex_lock(&bus_lock);
    is_filling = is_open;
    (void)pthread_mutex_unlock(&bus_lock);
}

/* The mock's pump delivers ten litres a second. */
int hardware_dose(int litres, const atomic_int *must_stop)
{
    is_motor_on = 1;
    for (; litres > 0 && !*must_stop; litres--)
        (void)nanosleep(&(struct timespec){.tv_nsec = 100000000}, NULL);
    hardware_stop_dose();
    return litres > 0;
}

void hardware_stop_dose(void)
{
    is_motor_on = 0;
}
