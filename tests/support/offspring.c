/* SPDX-License-Identifier: MIT */
/* Starts idle child processes of the test firmware. offspring.h describes them. */
#include "offspring.h"

#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { AT_MOST_S = 300 };

static void outlive_the_parent(void)
{
    (void)alarm(AT_MOST_S); /* in case the test never kills this process */
    for (;;)
        (void)pause();
}

static void make(int runs_another)
{
    pid_t pid = fork();

    if (pid == 0) {
        if (runs_another) {
            (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
            (void)execlp("sleep", "sleep", "600", (char *)NULL);
            _exit(1);
        }
        outlive_the_parent();
    }
    dprintf(STDOUT_FILENO, "%s %d\n", runs_another ? "exec" : "fork", (int)pid);
}

void offspring_make(void)
{
    make(1);
    make(0);
}
