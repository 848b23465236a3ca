/* SPDX-License-Identifier: MIT */
/* As a container's first process, or as a subreaper, the relay adopts the
 * processes whose parents have ended. */
#ifndef POSTBAG_CLI_ORPHANS_H
#define POSTBAG_CLI_ORPHANS_H

/* Reap those that have ended.  Main thread only, after SIGCHLD. */
void orphans_reap(void);

#endif
