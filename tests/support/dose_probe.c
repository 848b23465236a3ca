/* SPDX-License-Identifier: MIT */
/*
 * Lets test_starter_dosing.py watch and disturb the unchanged starter.  The linker's
 * --wrap puts these functions in front of the starter's calls.
 *
 * An order has the commits "begin", "result" and "report".  Files in the working
 * directory select what happens at them:
 *
 *   hold-POINT     print "holds at POINT", and wait until the file is gone
 *   unsynced-NAME  fail that commit's sync, after its pages have been written
 *   denied-NAME    complete that commit, but report an I/O error, once
 *
 * POINT is before-NAME, after-NAME, "handler" or "motor".  The file `motor` gets a
 * line for each thing that the motor does.
 */
#include <errno.h>
#include <postbag/postbag.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

struct db_value;

#define WRAP(type, name, parameters) \
    type real_##name parameters __asm__("__real_" #name); \
    type wrap_##name parameters __asm__("__wrap_" #name); \
    type wrap_##name parameters

/* This names the thread's next commit, if that changes an order. */
static _Thread_local const char *commit;
static _Thread_local int syncs;

static const char *file(const char *kind, const char *name)
{
    static _Thread_local char path[40];

    (void)snprintf(path, sizeof(path), "%s%s", kind, name);
    return path;
}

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
    if (commit && access(file("unsynced-", commit), F_OK) == 0) {
        errno = EIO;
        return -1;
    }
    syncs++;
    return (int)syscall(SYS_fdatasync, fd);
}

WRAP(int, db_run,
    (struct postbag_writer * w, const char *sql, const struct db_value *values,
        char **result))
{
    int failed = real_db_run(w, sql, values, result);

    if (failed || sqlite3_changes(postbag_writer_db(w)) == 0)
        return failed;
    if (strstr(sql, "INSERT INTO dose"))
        hold("hold-handler", NULL);
    else if (strstr(sql, "UPDATE dose"))
        commit = strstr(sql, "SET state = 'begun'") ? "begin" : "result";
    else if (strstr(sql, "DELETE FROM dose"))
        commit = "report";
    return 0;
}

WRAP(int, postbag_end, (struct postbag_writer * w, int failed))
{
    const char *name = failed ? NULL : commit;

    if (name)
        hold(file("hold-before-", name), NULL);
    syncs = 0;
    int err = real_postbag_end(w, failed);

    commit = NULL;
    if (name)
        hold(file("hold-after-", name), NULL);
    if (name && !err && unlink(file("denied-", name)) == 0)
        return POSTBAG_EIO;
    return err;
}

/* The amount only identifies the order, so each dose takes the time of a litre. */
WRAP(int, hardware_dose, (int litres, const atomic_int *must_stop))
{
    note(syncs ? "on" : "unsynced", litres);
    hold("hold-motor", must_stop);
    int failed = real_hardware_dose(1, must_stop);

    note(failed ? "cut" : "whole", litres);
    return failed;
}

WRAP(void, hardware_stop_dose, (void))
{
    note("reset", 0);
    real_hardware_stop_dose();
}
