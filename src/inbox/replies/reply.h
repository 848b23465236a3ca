/* SPDX-License-Identifier: MIT */
/*
 * Replies to commands.  A reply is published with our credentials to a topic
 * that the command's sender chose, so option reply_topics must allow the topic.
 *
 * The functions run in the transaction that is open on w's connection.  They
 * return OK, or an error of postbag_reply, after which nothing was put.  If the
 * outbox is full, postbag__reply_again and postbag__reply_dead keep the reply
 * in table inbox_reply until there is room.  A first reply whose topic the
 * writer cannot allow goes there too, and the relay judges it (reply_queue.h).
 */
#ifndef POSTBAG_SRC_REPLY_H
#define POSTBAG_SRC_REPLY_H

#include "inbox/inbox_config.h"
#include "inbox/replies/reply_store.h"

/* Answers a duplicate command with the stored reply, because the sender may have
 * missed the first reply.  The reply keeps its id, but takes the response topic
 * and correlation data from `a`, which must have a response topic.  It goes to a's
 * origin.  Does nothing if the command is not done or was not answered.
 *
 * If `headers` is not NULL, the answer is an empty reply with those headers instead. */
POSTBAG_CHECK int postbag__reply_again(struct postbag_writer *w,
    const struct inbox_arrival *a, const char *headers);

/*
 * Answer a dead command with an empty reply.  The reply has the user property
 * `status`, and also `reason` if that is not "".  It is not saved as the
 * command's result, because an operator may requeue the command to run it again.
 * Does nothing if the command has no response topic.  failure.h explains `harmless`,
 * and says when the reason is extended or the reply is withheld.
 */
POSTBAG_CHECK int postbag__reply_dead(struct postbag_writer *w, int64_t arrival,
    const char *status, const char *reason, int64_t harmless);

/* Logs that the reply to a duplicate or dead command could not be queued, and
 * counts that for `postbag check`. */
void postbag__reply_report_unsent(const struct inbox_config *c,
    const char *what, const struct postbag_fault *why);

/* Returns 1 if this error is permanent, so that retrying the reply is useless. */
static inline int reply_error_is_permanent(int err)
{
    return err == POSTBAG_EREFUSED || err == POSTBAG_ETOOBIG ||
           err == POSTBAG_EINVAL;
}

/* Puts a reply that has waited in table inbox_reply for room in the outbox.  The
 * caller deletes the reply's row from that table. */
POSTBAG_CHECK int postbag__reply_release(
    struct postbag_writer *w, const struct reply_row *r);
/* Would the reply be put with a priority above 0? */
int postbag__reply_is_urgent(const struct reply_row *r);

#endif
