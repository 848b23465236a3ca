/* SPDX-License-Identifier: MIT */
/*
 * Stores replies outside the outbox, in three places:
 * - A *stored reply* is in its command's row.  It is used to answer repeats of the
 *   command.
 * - A *kept reply* is in the table inbox_reply, where it waits for room in the
 *   outbox.  It does not depend on the command's row, so the command may be purged
 *   meanwhile.
 * - The table inbox_dead_reply has the status and reason that a dead command's sender
 *   got, to answer repeats of that command.  It too is created on first use.
 *
 * In the first two places, one column has the payload, and the column `reply` has the
 * message's other fields as JSON.
 *
 * A kept reply cannot wait in its command's row, because that row may be purged
 * once the command is done.  The table inbox_reply is created on first use, by this
 * module or by boards/host/examples/replies.sql.
 *
 * Functions that write do so in the caller's transaction.
 */
#ifndef POSTBAG_SRC_REPLY_STORE_H
#define POSTBAG_SRC_REPLY_STORE_H

#include "inbox/inbox_store.h"
#include "outbox/writer.h"

/* Stores a reply in its command's row, to answer repeats of the command.  Any
 * earlier reply is replaced.  If the payload exceeds POSTBAG_RESULT_MAX, the row is
 * left with no reply at all, so that a repeat does not get an outdated answer. */
POSTBAG_CHECK int postbag__reply_store(struct db *db, int64_t arrival,
    const struct postbag_message *m, const struct postbag_id *id);

/* Returns 1 if this command has ended, and no reply reports that ending.  Otherwise
 * returns 0, or an error. */
int postbag__reply_is_missing(struct db *db, int64_t arrival);

/* Stores a dead command's reply, to answer repeats of the command.  `headers` is the
 * reply's JSON object, which may have a reason. */
POSTBAG_CHECK int postbag__reply_store_dead(struct db *db, int64_t arrival,
    const char *status, const char *headers, const struct postbag_id *id);

/* A reply as it was read.  Its pointers are valid until `row` is finished. */
struct reply_row {
    struct stmt row;
    struct postbag_message message;
    struct postbag_id id;
    /* For the stored reply of a dead command, its arrival number.  Otherwise 0. */
    int64_t dead_arrival;
    /* The fields below are set only for a reply from table inbox_reply, except for
     * command.arrival. */
    int64_t n;
    struct postbag_command command;
    /* The value for the reply's header `status`.  It is set only by
     * postbag__kept_add_dead, and is otherwise NULL. */
    const char *status;
    /* Set if the puller says that none of its failed attempts has had an effect. */
    int has_no_effect;
    /* Set if the reply's topic has already passed the check against reply_topics,
     * so that the check is not repeated. */
    int is_allowed;
    struct moment kept;
};

/* The next two functions return 1 if they find a reply, 0 if they do not, or an
 * error.  The caller must release the statement out->row with postbag__finish. */

/* Reads the reply that is stored for a done or dead command. */
POSTBAG_CHECK int postbag__reply_find(
    struct db *db, const struct inbox_arrival *a, struct reply_row *out);
/* Reads the first reply in table inbox_reply with a number above `after`. */
POSTBAG_CHECK int postbag__kept_next(
    struct db *db, int64_t after, struct reply_row *out);

/* Does any reply wait for room in the outbox?  Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__kept_exists(struct db *db);
/* Keeps a reply in table inbox_reply until the outbox has room.  m->id must be
 * set.  Unless `is_allowed` is set, the relay checks the topic, and never allows
 * an empty one.  Returns ETOOBIG if the payload exceeds max_payload. */
POSTBAG_CHECK int postbag__kept_add(struct postbag_writer *w,
    const struct postbag_command *cmd, const struct postbag_message *m,
    int is_allowed);
/* Adds a dead command's reply to table inbox_reply, if the command has a response
 * topic.  The options reply_dead and reply_topics are applied later, when the
 * engine moves the reply to the outbox. */
POSTBAG_CHECK int postbag__kept_add_dead(struct postbag_writer *w,
    int64_t arrival, const char *status, const char *reason);
/* The same for a connection without a writer. */
POSTBAG_CHECK int postbag__kept_add_failure(struct db *db,
    const struct inbox_now *now, int64_t arrival, const char *status,
    const char *reason);
POSTBAG_CHECK int postbag__kept_delete(struct db *db, int64_t n);

/* If the reply's priority is 0, sets it to the consumer's reply_priority. */
POSTBAG_CHECK int postbag__reply_priority(
    struct db *db, const char *consumer, struct postbag_message *m);

#endif
