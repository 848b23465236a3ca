/* SPDX-License-Identifier: MIT */
/*
 * Ends feedback loops: a handler publishes to a topic that a consumer
 * subscribes to, the message comes back as a command, and so on.
 *
 * Programs may send commands to themselves on purpose, so such a message is
 * handled like any other, but it is traced.  If a handler puts a message that one
 * of our own filters matches, the handler's transaction records it in outbox_meta.
 * When the message comes back, it is recognised by its id or payload, whatever the
 * envelope.  The commands that descend from one such message are a chain.  Each
 * command that extends the chain uses some of the chain's budget, which is
 * inbox_loop_limit.  A message beyond the budget is still published, but it is
 * dead-lettered when it comes back.
 *
 * Nothing is written for handlers that publish to other topics, and messages that
 * are put outside handlers are never limited.  These keys of outbox_meta are used,
 * and the number of each kind is bounded:
 *
 *   consumer:*  the filter of each consumer, for workers in any process
 *   echo:*      the messages that are expected back
 *   echo#*      how much of its budget each chain has used
 *
 * loops.c has all of the code.  Calls that write are part of the caller's
 * transaction.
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
    int64_t end_us; /* of the current period */
};

/* Stores the consumer's filter, so that workers in any process can tell which of
 * their messages will come back as commands.  `budget` is inbox_loop_limit, or 0
 * for no limit.  Writes only if a value has changed. */
POSTBAG_CHECK int postbag__loops_register(
    struct db *db, const struct consumer *who, uint32_t budget);
/* Call this after a received message is committed.  It logs a warning if many of
 * our own messages come back as commands. */
void postbag__loops_note_received(struct echo_counter *counter, struct db *db,
    const struct inbox_config *config, const struct postbag_frame *f);

/* ---- when a command is handled ---- */

/* An echo is a message that one of our handlers put, and that comes back as a
 * command.  The commands that descend from one such message form a chain.  All
 * zeros means that the command is not an echo. */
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
/* Call this when a command is finished.  Its handler put the messages from
 * first_seq on, or none if first_seq is 0.  This function records those that will
 * come back as commands, to detect feedback loops.  `cause` is the finished
 * command's own echo, whose record is deleted. */
POSTBAG_CHECK int postbag__loops_note_finished(
    struct db *db, const struct echo *cause, int64_t first_seq);

#endif
