/* SPDX-License-Identifier: MIT */
/* Lets a test wait until another thread really sleeps. */
#ifndef POSTBAG_TESTS_THREAD_STATE_H
#define POSTBAG_TESTS_THREAD_STATE_H

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Returns a thread's state letter from /proc, such as R or S. */
static inline char thread_state(int tid)
{
    char path[64];
    char text[128] = {0};
    char *after_name;
    ssize_t got;
    int fd;

    (void)snprintf(path, sizeof(path), "/proc/self/task/%d/stat", tid);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return '?';
    got = read(fd, text, sizeof(text) - 1);
    (void)close(fd);
    after_name = got > 0 ? strrchr(text, ')') : NULL;
    return after_name != NULL ? after_name[2] : '?';
}

#endif
