/* SPDX-License-Identifier: MIT */
/*
 * Ends feedback loops.  In such a loop, a handler publishes to a topic that a
 * consumer subscribes to.  The message comes back as a command, the handler
 * publishes again, and so on.
 *
 * A program may also send commands to itself on purpose.  So a loop is ended only
 * when it exceeds the option inbox_loop_limit.
 *
 * This is how a loop is detected and ended:
 * 1. A handler puts a message that one of our own filters matches.  Such a message
 *    is an *echo*.  The handler's transaction records it in outbox_meta.
 * 2. When the echo comes back as a command, it is recognised by its id or its
 *    payload.
 * 3. That command's handler may put further echoes.  All echoes that descend from
 *    the first one form a *chain*.
 * 4. Each chain has a budget of inbox_loop_limit.  Each command that extends the
 *    chain uses some of that budget.
 * 5. Once the budget is spent, an echo is still published, but it is dead-lettered
 *    when it comes back.
 *
 * Messages on other topics cause no extra writes.  Messages that are put outside a
 * handler are never limited.
 *
 * The module stores a bounded number of keys in outbox_meta:
 *
 *   consumer:*  the filter of each consumer, for workers in any process
 *   echo        the serial number of the latest echo
 *   echo:*      the messages that are expected back
 *   echo#*      how much of its budget each chain has used
 *
 * Functions that write do so in the caller's transaction.
 */
#ifndef POSTBAG_SRC_INBOX_LOOPS_H
#define POSTBAG_SRC_INBOX_LOOPS_H

#include "base/sha256.h"
#include "db/db.h"
#include "inbox/inbox_config.h"
#include "postbag/transport.h"

/* The stored error of a command that is dead because a feedback loop has exceeded
 * inbox_loop_limit. */
#define POSTBAG__FEEDBACK_LOOP \
    "feedback loop: handlers keep publishing to a topic that comes back as a" \
    " command; narrow the filter, or raise inbox_loop_limit"

/* ---- when a command is received ---- */

/* Counts our own messages that come back.  Start with all zeros. */
struct echo_counter {
    uint32_t count;
    /* The end of the current counting period.  `count` then restarts from 0. */
    int64_t end_us;
};

/* Stores the consumer's filter, so that workers in any process can find out
 * which of their messages will come back as commands.  `budget` is
 * inbox_loop_limit, or 0 for no limit.  Writes only if a value has changed. */
POSTBAG_CHECK int postbag__loops_register(
    struct db *db, const struct consumer *who, uint32_t budget);
/* Call this after a received message is committed.  It logs a warning if many of
 * our own messages come back as commands. */
void postbag__loops_note_received(struct echo_counter *counter, struct db *db,
    const struct inbox_config *config, const struct postbag_frame *f);

/* ---- when a command is handled ---- */

/* An echo is a message that one of our handlers put, and that comes back as a
 * command.  The handler of that command may put further echoes.  The first echo and
 * all its descendants form a chain.  For a command that is not an echo, this struct
 * is all zeros. */
struct echo {
    int64_t serial; /* the number of the echo's record in outbox_meta, or 0 */
    int64_t chain;
    int is_over_budget; /* dead-letter the command instead of handling it */
    uint8_t route[SHA256_BYTES];   /* hash of consumer and topic */
    uint8_t payload[SHA256_BYTES]; /* hash of the payload that was put */
};

/* Finds out whether an unfinished command is a message that one of our handlers
 * put.  If it is not, *out is all zeros.  Does not write. */
POSTBAG_CHECK int postbag__loops_trace(
    struct db *db, int64_t arrival, struct echo *out);
/* Call before the handler, to get the lowest seq that its messages can have. */
POSTBAG_CHECK int postbag__loops_next_seq(struct db *db, int64_t *out);
/* Call this when a command is finished.  It records the handler's *echoes*: the
 * messages that the handler has put and that will come back as commands.  If the
 * finished command was itself an echo, the record of that echo is deleted.
 * - `cause` is the result of postbag__loops_trace for the finished command.
 * - first_seq is the seq from postbag__loops_next_seq, or 0 if the handler put
 *   nothing. */
POSTBAG_CHECK int postbag__loops_note_finished(
    struct db *db, const struct echo *cause, int64_t first_seq);

#endif
