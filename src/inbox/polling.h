/* SPDX-License-Identifier: MIT */
/*
 * Asks a cloud service (AWS IoT jobs) for its next command: after each connect,
 * and whenever the service announces a change.  The request starts the job,
 * which protects it from an ordinary cancel.  So the answer is stored as the
 * command, and the announcement is not.  A request that is not accepted is
 * repeated with backoff.  Nothing is saved, since the connect after a crash asks
 * again.  Runs on the engine's thread, except for postbag__polling_take.
 */
#ifndef POSTBAG_SRC_POLLING_H
#define POSTBAG_SRC_POLLING_H

#include <stdatomic.h>

#include "inbox/consumers.h"
#include "mqtt/link.h"
#include "outbox/lease.h"

/* Set the first four fields, all borrowed, and zero the rest. */
struct polling {
    struct link *link;
    struct lease *lease;
    const struct consumers *consumers;
    /* The option reply_topics, which must allow a request's topic.  NULL turns
       requests off, because the answer would come on another connection. */
    const char *topics;
    int has_put; /* a request was queued; the caller resets it */

    /* The service has announced a change since the last step. */
    atomic_int is_wanted;
    /* How many of the latest requests have no answer yet. */
    atomic_int unanswered;
    int64_t put_us;   /* when to queue the requests; 0 if they are queued */
    int64_t check_us; /* when the answers are overdue; 0 if none is expected */
    uint32_t repeats;
    int has_warned; /* used only by the transport's thread */
};

/* Inspects an incoming message, on the transport's thread.  Returns 1 if the
 * message only announces that the service's list of jobs has changed.  It is then
 * not a command, and the caller must wake the engine. */
int postbag__polling_take(struct polling *p, const char *topic);
/* Call after each step of the link, with that step's result. */
void postbag__polling_step(
    struct polling *p, enum link_change change, int64_t now_us);
int64_t postbag__polling_deadline(const struct polling *p);

#endif
