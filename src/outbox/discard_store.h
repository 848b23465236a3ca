/* SPDX-License-Identifier: MIT */
/*
 * Requests to discard a refused topic, in the optional table outbox_discard.
 * Only the relay may settle rows of the log, so an operator's tool stores a
 * request, and the relay applies it (sender/expiry/) and then deletes it.
 *
 * A request covers its topic's rows up to a seq, except replays.  It is void
 * once the log has another stream id, because seqs may then be used again.
 */
#ifndef POSTBAG_SRC_OUTBOX_DISCARD_STORE_H
#define POSTBAG_SRC_OUTBOX_DISCARD_STORE_H

#include "outbox/dest.h"

/* ---- for the tool ---- */

/* SQL: the column `topic` is the parent or below it.  The parent may end with a
 * slash. */
#define TOPIC_IS_WITHIN(parent) \
    "instr(topic || '/', " parent " || iif(" parent " GLOB '*/', '', '/')) = " \
    "1"

struct discard_plan {
    const char *parent; /* the topics are this topic or below it */
    int64_t upto;       /* the newest seq */
    int64_t rows;       /* waiting, held or dead rows of refused topics */
};

/* Sets upto and rows.  It scans the backlog, so use a read transaction. */
POSTBAG_CHECK int postbag__discard_count(
    const struct dest *d, struct discard_plan *plan);
/* Stores a request for each refused topic, in a write transaction. */
POSTBAG_CHECK int postbag__discard_request(
    const struct dest *d, const struct discard_plan *plan);
/* Is there a request for this held row's topic and seq?  1, 0 or an error. */
POSTBAG_CHECK int postbag__discard_is_requested(
    const struct dest *d, int64_t seq);
/* Deletes the requests of a destination that is being removed. */
POSTBAG_CHECK int postbag__discard_forget(const struct dest *d);

/* ---- for the relay ---- */

struct discard_summary {
    int64_t upto; /* no request covers a later row; 0: there is none */
    int64_t sum;  /* changes with each new request */
};

POSTBAG_CHECK int postbag__discard_load(
    const struct dest *d, struct discard_summary *out);

/* The rest need the table.  The first three return 1, 0 or an error. */

/* Does a request cover this row, which is held or in the log? */
POSTBAG_CHECK int postbag__discard_covers(const struct dest *d, int64_t seq);
/* Moves *seq to the next covered held row that the saved cursor has passed. */
POSTBAG_CHECK int postbag__discard_next_held(
    const struct dest *d, int64_t upto, int64_t *seq, int64_t *lane);
/* Have the saved cursors passed all rows up to upto? */
POSTBAG_CHECK int postbag__discard_is_passed(
    const struct dest *d, int64_t upto);
/* Deletes the requests, unless they have changed since `known` was loaded. */
POSTBAG_CHECK int postbag__discard_finish(
    const struct dest *d, const struct discard_summary *known);

#endif
