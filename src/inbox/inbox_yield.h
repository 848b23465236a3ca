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
    /* A checksum that shows whether the set of dead commands has changed, so that
     * dead_upto must be computed again.  It is the sum of their arrival numbers. */
    int64_t dead_mark;
    /* The dead commands up to this arrival number are to be discarded, because
     * dead commands use more than their share of the disk.  0 if there is no
     * excess. */
    int64_t dead_upto;
    struct log_limit log_limit;
};

/* Frees space by deleting the oldest large result of a done command.  The
 * argument `with` provides the database connection and the options. */
POSTBAG_CHECK int postbag__yield_result(
    struct inbox_yield *y, const struct inbox_retention *with);
/* Discard up to `most` of the oldest dead commands, if the dead commands use
 * more than `share` bytes. */
POSTBAG_CHECK int postbag__yield_dead_commands(struct inbox_yield *y,
    const struct inbox_retention *with, int64_t share, int most);

#endif
