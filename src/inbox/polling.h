/* SPDX-License-Identifier: MIT */
/*
 * Asks a cloud service (AWS IoT jobs) for the next job, which becomes a command.
 * It asks after each connect, and whenever the service announces a change.
 *
 * The service's announcement is not stored as the command.  A job that is only
 * announced still counts as queued at the service, so it could be cancelled
 * while it runs here.  Our request makes the service start the job, and an
 * ordinary cancel does not affect a started job.  So the answer to our request
 * is stored as the command.
 *
 * A request is repeated with backoff until the service accepts it.  No state is
 * saved, because after a crash the next connect asks again.  All functions except
 * postbag__polling_take run on the engine's thread.
 */
#ifndef POSTBAG_SRC_POLLING_H
#define POSTBAG_SRC_POLLING_H

#include <stdatomic.h>

#include "inbox/consumers.h"
#include "mqtt/link.h"
#include "outbox/lease.h"

/* The caller sets the first four fields, and zeroes the rest.  The four pointers
 * are borrowed. */
struct polling {
    struct link *link;
    struct lease *lease;
    const struct consumers *consumers;
    /* The topics to which a job request may be sent: the option reply_topics.
     * NULL turns job requests off.
     *
     * The engine leaves this field NULL if it publishes on one connection and
     * receives on another.  The cloud service's answer to a request would then
     * not arrive on the connection that receives commands. */
    const char *topics;
    /* Set when a job request was put into the outbox.  It signals to the engine
     * that the outbox has changed.  The engine clears it. */
    int has_put;

    /* The service has announced a change since the last step. */
    atomic_int is_wanted;
    /* The number of job requests that still wait for the service's acceptance.
     * Each time we queue requests, one for each filter, the count starts again at
     * the number queued. */
    atomic_int unanswered;
    int64_t put_us;   /* when to queue the requests; 0 if they are queued */
    int64_t check_us; /* when the answers are overdue; 0 if none is expected */
    uint32_t repeats;
    /* Set once we have warned that jobs cannot be started.  Only the transport's
     * thread uses it. */
    int has_warned;
};

/* Inspects an incoming message, on the transport's thread.  Returns 1 if the
 * message only announces that the service's list of jobs has changed.  Such a
 * message is not a command, and the caller must wake the engine. */
int postbag__polling_take(struct polling *p, const char *topic);
/* Call after each step of the link, with that step's result. */
void postbag__polling_step(
    struct polling *p, enum link_change change, int64_t now_us);
int64_t postbag__polling_deadline(const struct polling *p);

#endif
