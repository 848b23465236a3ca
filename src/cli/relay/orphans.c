/* SPDX-License-Identifier: MIT */
#include "relay/orphans.h"

#include <stddef.h>
#include <sys/wait.h>

/* The kernel gives orphans to the main thread.  __WNOTHREAD leaves the children
 * of other threads alone, so programs keep their exit codes. */
void orphans_reap(void)
{
    while (waitpid(-1, NULL, WNOHANG | __WNOTHREAD) > 0)
        continue;
}
