/* SPDX-License-Identifier: MIT */
/*
 * Lets test_starter_dosing.py watch and disturb the unchanged starter.  The linker's
 * --wrap puts these functions in front of the starter's calls.
 *
 * Files in the working directory select what happens:
 *
 *   hold-POINT  print "holds at POINT", and wait until the file is gone
 *   unsynced    fail each sync, after the pages have been written
 *
 * POINT is "sync", "motor", or "before" or "after" the motor runs.  The file `motor` gets
 * a line for each thing that the motor does.
 */
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define WRAP(type, name, parameters) \
    type real_##name parameters __asm__("__real_" #name); \
    type wrap_##name parameters __asm__("__wrap_" #name); \
    type wrap_##name parameters

static _Thread_local int syncs; /* since the thread's last dose */

static void hold(const char *path, const atomic_int *must_stop)
{
    if (access(path, F_OK) == 0)
        (void)fprintf(stderr, "holds at %s\n", path + strlen("hold-"));
    while (access(path, F_OK) == 0 && !(must_stop && *must_stop))
        (void)usleep(5000);
}

static void note(const char *event, int litres)
{
    FILE *log = fopen("motor", "a");

    if (!log || fprintf(log, "%s %d\n", event, litres) < 0 || fclose(log))
        abort();
}

/* SQLite calls this instead of the C library's function. */
int fdatasync(int fd)
{
    hold("hold-sync", NULL);
    if (access("unsynced", F_OK) == 0) {
        errno = EIO;
        return -1;
    }
    syncs++;
    return (int)syscall(SYS_fdatasync, fd);
}

/* The amount only identifies the order, so each dose takes the time of a litre. */
WRAP(int, hardware_dose, (int litres, const atomic_int *must_stop))
{
    hold("hold-before", NULL);
    note(syncs ? "on" : "unsynced", litres);
    hold("hold-motor", must_stop);
    int failed = real_hardware_dose(1, must_stop);

    note(failed ? "cut" : "whole", litres);
    hold("hold-after", NULL);
    syncs = 0;
    return failed;
}

WRAP(void, hardware_stop_dose, (void))
{
    note("reset", 0);
    real_hardware_stop_dose();
}
