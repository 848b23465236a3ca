/* SPDX-License-Identifier: MIT */
/* A mock of a tank, which is nearly full while its valve is open.  Replace this
 * file with your drivers, but keep a claim. */
#include "hardware.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>

/* This lock is held for one transfer, which can take long. */
static pthread_mutex_t bus_lock = PTHREAD_MUTEX_INITIALIZER;
static int is_filling;
static atomic_int is_motor_on;

/* Only one process can bind this name.  It is no file, so nobody can replace or
 * delete it.  But each container has its own names: if you use containers, open
 * your device here instead, and lock it with flock(). */
int hardware_claim(void)
{
    /* This selects one of several mock tanks.  Remove it with the mock. */
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread runs yet */
    const char *mock = getenv("MOCK_HARDWARE");
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    (void)snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1, "tank/%s",
        mock ? mock : "");
    if (fd >= 0 && bind(fd, (struct sockaddr *)&name, sizeof(name)) == 0)
        return 0;
    if (errno == EADDRINUSE)
        (void)fputs("the firmware is already running\n", stderr);
    else
        perror("cannot claim the hardware");
    return 1;
}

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
