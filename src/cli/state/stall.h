/* SPDX-License-Identifier: MIT */
/* Looks for stalls that a relay cannot report itself.  Each function returns at
 * once if nothing is suspect, and otherwise watches for up to 5 s. */
#ifndef POSTBAG_CLI_STALL_H
#define POSTBAG_CLI_STALL_H

#include "state/report.h"

/* Whether one transaction keeps the write lock.  The caller must have no
 * connection to the database, since closing a file releases its locks. */
int stall_is_locked(const char *db_path);

/* Whether a running relay neither notices new messages nor keeps its own
 * deadlines.  This is quicker than report.is_hung, and needs no heartbeat. */
int stall_is_hung(const struct report *r);

#endif
