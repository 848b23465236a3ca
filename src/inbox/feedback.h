/* SPDX-License-Identifier: MIT */
/*
 * Ends feedback loops: a handler publishes to a topic that a consumer
 * subscribes to, the message comes back as a command, and so on.
 *
 * Programs may send commands to themselves on purpose, so such a message is
 * handled like any other, but it is traced.  What a handler puts for one of
 * our own filters is recorded in outbox_meta, in the handler's transaction,
 * and found again by its id or payload, whatever the envelope.  The commands
 * that descend from one such message are a chain.  Each of them that feeds the
 * chain again uses up some of its budget; what is put beyond the budget is
 * published, but is dead when it comes back.
 *
 * Nothing is written for handlers that publish to other topics, and messages
 * that are put outside handlers are never limited.  Keys, all bounded:
 *
 *   consumer:*  the filter of each consumer, for workers in any process
 *   echo:*      the messages that are expected back
 *   echo#*      how much of its budget each chain has used
 *
 * One thread at a time, the connection's.  Calls that write are part of the
 * caller's transaction.
 */
#ifndef POSTBAG_SRC_FEEDBACK_H
#define POSTBAG_SRC_FEEDBACK_H

#include "base/sha256.h"
#include "db/db.h"
#include "inbox/consumers.h"

enum {
    FEEDBACK_REPEAT_COST = 8, /* of a step that only repeats its command */
    FEEDBACK_ECHOES_MAX = 16384
};

#define POSTBAG__FEEDBACK_LOOP \
    "feedback loop: handlers keep publishing to a topic that comes back as a" \
    " command; narrow the filter, or raise inbox_loop_limit"

enum { FEEDBACK_STATEMENTS = 12 };

/* All zero but for db is open. */
struct feedback {
    struct db *db;
    struct stmt stmts[FEEDBACK_STATEMENTS];
};

/* Where a command comes from.  All zero: not from one of our handlers. */
struct echo {
    int64_t serial; /* of its record */
    int64_t chain;
    int is_loop;                   /* its chain is over budget */
    uint8_t route[SHA256_BYTES];   /* hash of consumer and topic */
    uint8_t payload[SHA256_BYTES]; /* hash of the payload that was put */
};

void postbag__feedback_close(struct feedback *f);
/* Record the consumer's filter and budget (0: no limit).  Writes only if they
 * changed. */
POSTBAG_CHECK int postbag__feedback_register(
    struct feedback *f, const struct consumer *who, uint32_t budget);
/* Is this `sequence` attribute one of our own stream?  1, 0 or an error. */
POSTBAG_CHECK int postbag__feedback_is_own(
    struct feedback *f, const char *sequence);
/* Look up an unfinished command.  Only reads. */
POSTBAG_CHECK int postbag__feedback_trace(
    struct feedback *f, int64_t arrival, struct echo *out);
/* The seq that the next message will have, at least. */
POSTBAG_CHECK int postbag__feedback_next_seq(struct feedback *f, int64_t *out);
/* The command is finished, and has caused the messages from first_seq on
 * (0: none). */
POSTBAG_CHECK int postbag__feedback_note(
    struct feedback *f, const struct echo *cause, int64_t first_seq);

#endif
