/* SPDX-License-Identifier: MIT */
/*
 * Stores replies outside the outbox.  A reply takes two columns: one for its
 * payload, and `reply` for its other fields as JSON.  There are two kinds:
 *
 * - The stored reply, in the command's row, answers repeats of the command.
 * - A kept reply, in table inbox_reply, waits for room in the outbox.  Its row
 *   is self-contained, so the command may be purged first.  The table is
 *   created on first use, here or by boards/host/examples/replies.sql.
 *
 * Calls that write are part of the caller's transaction.
 *
 * Kept replies have a table of their own because an older release would purge
 * them with their done command.
 */
#ifndef POSTBAG_SRC_REPLY_STORE_H
#define POSTBAG_SRC_REPLY_STORE_H

#include "inbox/inbox_store.h"
#include "outbox/writer.h"

/* Stores a reply in its command's row, to answer repeats of the command.  It
 * replaces an earlier reply.  A reply larger than POSTBAG_RESULT_MAX is not stored.
 * The earlier reply is deleted even then, so that a repeat does not get an outdated
 * answer. */
POSTBAG_CHECK int postbag__reply_store(struct db *db, int64_t arrival,
    const struct postbag_message *m, const struct postbag_id *id);

/* A reply as it was read.  Its pointers are valid until `row` is finished. */
struct reply_row {
    struct stmt row;
    struct postbag_message message;
    struct postbag_id id;
    /* The fields below are set only for a reply from table inbox_reply. */
    int64_t n;
    struct postbag_command command;
    /* The value for the reply's header `status`.  It is set only by
     * postbag__kept_add_dead, and is otherwise NULL. */
    const char *status;
    /* Its topic has already been checked against reply_topics. */
    int is_allowed;
    struct moment kept;
};

/* The next two functions return 1, 0 if there is no such reply, or an error.  The
 * caller must finish out->row. */

/* Reads the reply that is stored with a done command. */
POSTBAG_CHECK int postbag__reply_find(
    struct db *db, const struct inbox_arrival *a, struct reply_row *out);
/* Reads the first reply in table inbox_reply with a number above `after`. */
POSTBAG_CHECK int postbag__kept_next(
    struct db *db, int64_t after, struct reply_row *out);

/* Does any reply wait for room in the outbox?  Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__kept_exists(struct db *db);
/* Keeps a reply in table inbox_reply until the outbox has room.  m->id must be
 * set, and the caller must have checked the topic.  Returns ETOOBIG if the
 * payload exceeds max_payload. */
POSTBAG_CHECK int postbag__kept_add(struct postbag_writer *w,
    const struct postbag_command *cmd, const struct postbag_message *m);
/* Adds a dead command's reply to table inbox_reply, if the command has a response
 * topic.  The options reply_dead and reply_topics are applied later, when the
 * engine moves the reply to the outbox. */
POSTBAG_CHECK int postbag__kept_add_dead(struct postbag_writer *w,
    int64_t arrival, const char *status, const char *reason);
POSTBAG_CHECK int postbag__kept_delete(struct db *db, int64_t n);

/* If the reply's priority is 0, sets it to the consumer's reply_priority. */
POSTBAG_CHECK int postbag__reply_priority(
    struct db *db, const char *consumer, struct postbag_message *m);

#endif
