/* SPDX-License-Identifier: MIT */
/* The SQL for AWS jobs.  The rules that need no database are in mqtt/service.h.
 * Functions that write do so in the caller's transaction. */
#ifndef POSTBAG_SRC_JOB_STORE_H
#define POSTBAG_SRC_JOB_STORE_H

#include "inbox/inbox_store.h"

/* Call this when the AWS jobs service announces which job is next.  `a` is that
 * job.  If the service announces that no job is left, pass 0 for has_id.
 *
 * This withdraws the consumer's other unfinished commands on a->topic: they expire
 * at once and are not started.  If one of them is already running, its result is
 * still recorded.  Returns the number of commands withdrawn, or an error. */
POSTBAG_CHECK int postbag__jobs_withdraw_others(
    struct db *db, const struct inbox_arrival *a, int has_id);

/* If `m` is a status report on an AWS job, adds executionNumber to m->payload.
 * Without that number, AWS would apply the report to the job's latest execution.
 * The number is read from cmd->id, because cmd->payload may be gone by now.
 *
 * Pass a zeroed statement as `s`.  The new m->payload is valid until the caller
 * finishes `s`. */
POSTBAG_CHECK int postbag__job_name_execution(struct db *db, struct stmt *s,
    const struct postbag_command *cmd, struct postbag_message *m);

#endif
