/* SPDX-License-Identifier: MIT */
/*
 * Option batch_wait_ms: new bulk rows wait for a fuller batch, and are then
 * released together.  docs/concepts.md lists what ends the wait.
 *
 * Only rows that are put while the link is up wait.  So the state needs neither
 * storage nor the wall clock, and a restart cannot extend a wait.
 */
#ifndef POSTBAG_SRC_SENDER_BATCH_WAIT_H
#define POSTBAG_SRC_SENDER_BATCH_WAIT_H

#include "sender/expiry.h"

struct batch_wait {
    const struct expiry *expiry;

    int64_t released;     /* bulk rows up to this seq may be sent */
    int64_t seen;         /* rows up to this seq were counted */
    int64_t due_us;       /* the next release; INT64_MAX: no row waits */
    uint32_t rows, bytes; /* that wait */
    uint32_t refreshes;   /* of the held queue, at the last check */
};

/* Release all rows that are in the log now. */
void postbag__batch_wait_end(struct batch_wait *w);
/* Before each dispatch.  An error ends the wait. */
void postbag__batch_wait_step(struct batch_wait *w, int64_t now_us);
/* On a standby: make the lease owner end its wait. */
POSTBAG_CHECK int postbag__batch_wait_ask_owner(struct sender_context *ctx);

#endif
