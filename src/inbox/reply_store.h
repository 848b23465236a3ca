/* SPDX-License-Identifier: MIT */
/*
 * Replies outside the outbox.  Each is a payload, and the rest of the message as
 * JSON in a column `reply`.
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

/* Replaces an earlier reply.  One larger than POSTBAG_RESULT_MAX is not stored,
 * and still removes the earlier one, which would be the wrong answer. */
POSTBAG_CHECK int postbag__reply_store(struct db *db, int64_t arrival,
    const struct postbag_message *m, const struct postbag_id *id);

/* A reply as it was read.  Its pointers are valid until `row` is finished. */
struct reply_row {
    struct stmt row;
    struct postbag_message message;
    struct postbag_id id;
    /* The other fields are set only for a kept reply. */
    int64_t n;
    struct postbag_command command;
    const char *status; /* of a dead command that was pulled, or NULL */
    int is_allowed;     /* its writer has applied reply_topics */
    struct moment kept;
};

/* These two return 1, 0 if there is none, or an error.  Finish out->row. */

/* The stored reply of a done command. */
POSTBAG_CHECK int postbag__reply_find(
    struct db *db, const struct inbox_arrival *a, struct reply_row *out);
/* The first kept reply with a number above `after`. */
POSTBAG_CHECK int postbag__kept_next(
    struct db *db, int64_t after, struct reply_row *out);

/* Is any reply kept?  1, 0 or an error. */
POSTBAG_CHECK int postbag__kept_exists(struct db *db);
/* m->id must be set, and the topic allowed.  ETOOBIG beyond max_payload. */
POSTBAG_CHECK int postbag__kept_add(struct postbag_writer *w,
    const struct postbag_command *cmd, const struct postbag_message *m);
/* Keep the reply to a dead command, if that has a response topic.  The engine
 * that takes it applies the options reply_dead and reply_topics. */
POSTBAG_CHECK int postbag__kept_add_dead(struct postbag_writer *w,
    int64_t arrival, const char *status, const char *reason);
POSTBAG_CHECK int postbag__kept_delete(struct db *db, int64_t n);

/* If the reply has no priority, give it its consumer's (consumer_store.h). */
POSTBAG_CHECK int postbag__reply_priority(
    struct db *db, const char *consumer, struct postbag_message *m);

#endif
