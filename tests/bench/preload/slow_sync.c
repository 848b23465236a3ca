/* SPDX-License-Identifier: MIT */
/* Emulates slow flash for a whole program, through LD_PRELOAD. Each fsync or
 * fdatasync is carried out, and then delayed until it has taken SLOW_SYNC_US
 * microseconds. Only one runs at a time. Their count is kept in the first 8 bytes
 * of the file that SLOW_SYNC_COUNTER names. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

enum { NS_PER_S = 1000000000 };

static int64_t *counter;
static long delay_ns;

__attribute__((constructor)) static void set_up(void)
{
    const char *path = getenv("SLOW_SYNC_COUNTER");
    const char *delay_us = getenv("SLOW_SYNC_US");

    if (path == NULL || delay_us == NULL)
        abort();
    int fd = open(path, O_RDWR);
    counter =
        mmap(NULL, sizeof(*counter), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (counter == MAP_FAILED || close(fd) != 0)
        abort();
    delay_ns = 1000 * strtol(delay_us, NULL, 10);
}

static int sync_slowly(long call, int fd)
{
    static pthread_mutex_t flash = PTHREAD_MUTEX_INITIALIZER;
    struct timespec end = {0};

    (void)pthread_mutex_lock(&flash);
    (void)clock_gettime(CLOCK_MONOTONIC, &end);
    end.tv_sec += (end.tv_nsec + delay_ns) / NS_PER_S;
    end.tv_nsec = (end.tv_nsec + delay_ns) % NS_PER_S;
    int result = (int)syscall(call, fd);
    int saved = errno;
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL) == EINTR)
        continue;
    ++*counter;
    (void)pthread_mutex_unlock(&flash);
    errno = saved;
    return result;
}

EXPORTED int fsync(int fd)
{
    return sync_slowly(SYS_fsync, fd);
}

EXPORTED int fdatasync(int fd)
{
    return sync_slowly(SYS_fdatasync, fd);
}
