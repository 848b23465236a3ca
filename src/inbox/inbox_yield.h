/* SPDX-License-Identifier: MIT */
/*
 * Frees disk space by deleting the results of done commands and the payloads of
 * dead ones.  engine/reclaim.h decides when.  Each call is one short step.  It
 * returns 1 if another step should follow, 0 if there is nothing to do now, or
 * an error.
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

/* Delete the oldest large result.  `with` provides the connection and the
 * options. */
POSTBAG_CHECK int postbag__yield_result(
    struct inbox_yield *y, const struct inbox_retention *with);
/* Discard up to `most` of the oldest dead commands, if the dead commands use
 * more than `share` bytes. */
POSTBAG_CHECK int postbag__yield_dead_commands(struct inbox_yield *y,
    const struct inbox_retention *with, int64_t share, int most);

#endif
