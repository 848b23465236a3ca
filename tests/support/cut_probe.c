/* SPDX-License-Identifier: MIT */
/*
 * Simulates power cuts for test_starter_action.py, and is a mock of a lock's driver.
 *
 * Each sync copies its file to NAME.synced.  The test puts those copies back after a
 * cut, so everything is lost that was not synced.
 *
 * The process kills itself at the step that $CUT_AT names.  A pulse has the steps "before",
 * "on" and "off".  Once the file `armed` exists, each start and end of a sync has a number.
 *
 * The file `lock` gets a line at each end of a pulse.  While the file `jammed` exists, a
 * pulse fails halfway.
 */
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int pulse_lock(void);

static void step(const char *name)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): nothing sets a variable */
    const char *cut_at = getenv("CUT_AT");

    if (cut_at != NULL && strcmp(name, cut_at) == 0)
        (void)raise(SIGKILL);
}

/* The caller holds the lock for syncs. */
static void count_step(void)
{
    static int steps;
    char name[16];

    if (access("armed", F_OK) != 0)
        return;
    (void)snprintf(name, sizeof(name), "%d", ++steps);
    step(name);
}

/* This reads through `fd`, since closing a second descriptor would release SQLite's
 * locks. */
static void copy_out(int fd)
{
    char link[32];
    char path[4000];
    char synced[sizeof(path) + 8];
    char bytes[4096];
    FILE *copy = fopen("copying", "wb");
    ssize_t len;

    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (copy == NULL || (len = readlink(link, path, sizeof(path))) < 0)
        abort();
    (void)snprintf(synced, sizeof(synced), "%.*s.synced", (int)len, path);
    for (off_t at = 0; (len = pread(fd, bytes, sizeof(bytes), at)) > 0;
         at += len)
        if (fwrite(bytes, (size_t)len, 1, copy) != 1)
            abort();
    if (fclose(copy) != 0 || rename("copying", synced) != 0)
        abort();
}

/* SQLite calls these two instead of the C library's functions. */
int fsync(int fd)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    struct stat about;

    if (fstat(fd, &about) != 0 || !S_ISREG(about.st_mode))
        return 0;
    (void)pthread_mutex_lock(&mutex);
    count_step();
    copy_out(fd);
    count_step();
    (void)pthread_mutex_unlock(&mutex);
    return 0;
}

int fdatasync(int fd)
{
    return fsync(fd);
}

static void note(const char *event)
{
    FILE *log = fopen("lock", "a");

    if (log == NULL || fprintf(log, "%s\n", event) < 0 || fclose(log) != 0)
        abort();
    step(event);
}

int pulse_lock(void)
{
    step("before");
    note("on");
    if (access("jammed", F_OK) == 0)
        return -1;
    note("off");
    return 0;
}
