/* SPDX-License-Identifier: MIT */
/*
 * Replies to commands.  A reply is published with our credentials to a topic
 * that the command's sender chose, so option reply_topics must allow the topic.
 *
 * The functions run in the transaction that is open on w's connection.  They
 * return OK, or an error of postbag_reply, after which nothing was put.  The
 * first two keep a reply that the outbox has no room for.
 */
#ifndef POSTBAG_SRC_REPLY_H
#define POSTBAG_SRC_REPLY_H

#include "inbox/inbox_config.h"
#include "inbox/reply_store.h"

/*
 * Answer a duplicate with the stored reply, because its sender may have missed
 * that.  The reply keeps its id, but takes the response topic and correlation
 * data of this delivery, which must have a response topic.  Does nothing if the
 * command is not done or was not answered.
 */
POSTBAG_CHECK int postbag__reply_again(
    struct postbag_writer *w, const struct inbox_arrival *a);

/*
 * Answer a dead command with an empty reply that has the user properties
 * `status` and, unless it is "", `reason`.  The reply is not stored, because
 * an operator may requeue the command.  Does nothing if the command has no
 * response topic.
 */
POSTBAG_CHECK int postbag__reply_dead(struct postbag_writer *w, int64_t arrival,
    const char *status, const char *reason);

/* Log that one of the two functions above has failed, and count it for `postbag
 * check`. */
void postbag__reply_report_unsent(const struct inbox_config *c,
    const char *what, const struct postbag_fault *why);

/* Would the same reply fail with this error at any later time? */
static inline int reply_error_is_permanent(int err)
{
    return err == POSTBAG_EREFUSED || err == POSTBAG_ETOOBIG ||
           err == POSTBAG_EINVAL;
}

/* Put a kept reply.  The caller deletes its row. */
POSTBAG_CHECK int postbag__reply_release(
    struct postbag_writer *w, const struct reply_row *r);
/* Would the reply be put with a priority above 0? */
int postbag__reply_is_urgent(const struct reply_row *r);

#endif
