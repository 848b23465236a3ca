/* SPDX-License-Identifier: MIT */
/*
 * Frees what finished commands take beyond their ids; engine/reclaim.h decides
 * when.  Each call is one short step.  It returns 1 if another step should follow,
 * 0 if there is nothing to do now, or an error.
 */
#ifndef POSTBAG_SRC_INBOX_INBOX_YIELD_H
#define POSTBAG_SRC_INBOX_INBOX_YIELD_H

#include "base/sweep.h"
#include "inbox/inbox_retention.h"

/* Start with all zeros. */
struct inbox_yield {
    struct sweep results;
    int64_t dead_mark; /* changes with the set of dead commands */
    int64_t dead_upto; /* those up to this arrival exceed their share */
    struct log_limit log_limit;
};

/* The oldest large result.  `with` lends its connection and options. */
POSTBAG_CHECK int postbag__yield_result(
    struct inbox_yield *y, const struct inbox_retention *with);
/* The oldest dead commands, while they take more of the disk than `share`. */
POSTBAG_CHECK int postbag__yield_dead_commands(struct inbox_yield *y,
    const struct inbox_retention *with, int64_t share, int most);

#endif
