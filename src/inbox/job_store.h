/* SPDX-License-Identifier: MIT */
/* What AWS jobs need beyond their rules in mqtt/service.h.  Calls that write
 * are part of the caller's transaction. */
#ifndef POSTBAG_SRC_JOB_STORE_H
#define POSTBAG_SRC_JOB_STORE_H

#include "inbox/inbox_store.h"

/* Call this when the AWS jobs service names job `a` as the next one, or names
 * none (has_id is 0).  The consumer's other unfinished commands on that topic are
 * then withdrawn: they expire at once and are not started.  A run that has
 * already begun is still recorded.  Returns the number of commands withdrawn, or
 * an error. */
POSTBAG_CHECK int postbag__jobs_withdraw_others(
    struct db *db, const struct inbox_arrival *a, int has_id);

/* Adds executionNumber to a status report on an AWS job.  Without it, the report
 * would apply to the job's latest execution.  The number is taken from the
 * command's id, which outlives its payload.  Any other message stays as it is.
 * `s` must be zeroed, and holds the new payload until the caller finishes it. */
POSTBAG_CHECK int postbag__job_name_execution(struct db *db, struct stmt *s,
    const struct postbag_command *cmd, struct postbag_message *m);

#endif
