/* SPDX-License-Identifier: MIT */
/*
 * Asks a service for its next command: after each connect, and whenever the
 * service announces a change.  The request starts an AWS job, which protects it
 * from an ordinary cancel, so only the answer is stored as the command.  A
 * request that is not accepted is repeated with backoff.
 *
 * Nothing is saved, since the connect after a crash asks again.  Engine thread,
 * except for take.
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
    /* reply_topics, or NULL if the answer would come on another connection */
    const char *topics;
    int has_put; /* a request was queued; the caller resets it */

    atomic_int is_wanted;  /* a change was announced since the last step */
    atomic_int unanswered; /* latest requests still without an answer */
    int64_t put_us;        /* when to queue the requests; 0: done */
    int64_t check_us;      /* when their answers are overdue; 0: none */
    uint32_t repeats;
    int has_warned; /* used only by the transport's thread */
};

/* Inspect an incoming message, on the transport's thread.  Returns 1 if it only
 * announces a change.  It is then not a command, and the caller must wake the
 * engine. */
int postbag__polling_take(struct polling *p, const char *topic);
/* Call after each step of the link, with that step's result. */
void postbag__polling_step(
    struct polling *p, enum link_change change, int64_t now_us);
int64_t postbag__polling_deadline(const struct polling *p);

#endif
