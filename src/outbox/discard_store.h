/* SPDX-License-Identifier: MIT */
/*
 * Stores an operator's requests to discard the messages of a topic that the
 * broker refuses.
 *
 * The command-line tool does not drop those pending rows itself.  It stores a
 * request in the optional table outbox_discard.  The relay carries the request out
 * (sender/expiry/), and then deletes it.
 *
 * A request names a topic and a seq, and covers that topic's rows up to that
 * seq.  It does not cover messages that were delivered and then queued again.
 * A request becomes void if the log gets a new stream id, because the same seqs
 * may then belong to other messages.
 */
#ifndef POSTBAG_SRC_OUTBOX_DISCARD_STORE_H
#define POSTBAG_SRC_OUTBOX_DISCARD_STORE_H

#include "outbox/dest.h"

/* ---- for the tool ---- */

/* SQL condition: the column `topic` equals the topic `parent`, or is one of its
 * subtopics.  `parent` may end with a slash. */
#define TOPIC_IS_WITHIN(parent) \
    "instr(topic || '/', " parent " || iif(" parent " GLOB '*/', '', '/')) = " \
    "1"

struct discard_plan {
    const char *parent; /* discard only this topic and its subtopics */
    int64_t upto;       /* discard up to this seq, the newest in the log */
    /* The number of rows to discard: waiting, held or dead rows of refused
     * topics. */
    int64_t rows;
};

/* Counts the rows that a discard would drop, and sets plan->upto and plan->rows.
 * It scans the backlog, so call it in a read transaction, which blocks no
 * writer. */
POSTBAG_CHECK int postbag__discard_count(
    const struct dest *d, struct discard_plan *plan);
/* Stores a discard request for each refused topic at or below plan->parent.  Call
 * it in a write transaction. */
POSTBAG_CHECK int postbag__discard_request(
    const struct dest *d, const struct discard_plan *plan);
/* Has an operator requested to discard the held row `seq`?  Returns 1, 0 or an
 * error. */
POSTBAG_CHECK int postbag__discard_is_requested(
    const struct dest *d, int64_t seq);
/* Deletes the requests of a destination that is being removed. */
POSTBAG_CHECK int postbag__discard_forget(const struct dest *d);

/* ---- for the relay ---- */

struct discard_summary {
    /* The highest seq that any discard request covers, or 0 if there is no
     * request. */
    int64_t upto;
    /* A checksum of the requests, which changes with each new request. */
    int64_t sum;
};

POSTBAG_CHECK int postbag__discard_load(
    const struct dest *d, struct discard_summary *out);

/* The functions below require that the table outbox_discard exists.  All except
 * postbag__discard_finish return 1, 0 or an error. */

/* Does a discard request cover the row `seq`?  The row may be held or in the
 * log. */
POSTBAG_CHECK int postbag__discard_covers(const struct dest *d, int64_t seq);
/* Finds the next held row in (*seq, upto] that a discard request covers, and sets
 * *seq and *lane.  Rows above their lane's saved cursor are skipped. */
POSTBAG_CHECK int postbag__discard_next_held(
    const struct dest *d, int64_t upto, int64_t *seq, int64_t *lane);
/* Returns 1 if the saved cursors have passed all rows up to the seq `upto`. */
POSTBAG_CHECK int postbag__discard_is_passed(
    const struct dest *d, int64_t upto);
/* Deletes the destination's discard requests, but only if they are unchanged since
 * `known` was loaded.  Otherwise a new request could be lost. */
POSTBAG_CHECK int postbag__discard_finish(
    const struct dest *d, const struct discard_summary *known);

#endif
