/* SPDX-License-Identifier: MIT */
/*
 * How the relay is, as a retained message: nobody can scrape a device
 * behind NAT.  See "Health message" in docs/wire-format.md.
 *
 * It passes the outbox by: it costs no flash, waits behind no backlog, and
 * needs no room on the disk.  It takes the next slot that is free, and holds
 * up nothing else.  Where a connection ends with it in flight no row is
 * suspected, and it is tried less and less often, so that rows flow, or are
 * found out, in between.  Engine thread.
 */
#ifndef POSTBAG_SRC_HEALTH_H
#define POSTBAG_SRC_HEALTH_H

#include "engine/context.h"
#include "sender/sender.h"

#define HEALTH_WILL "{\"state\":\"offline\"}"

/* What is told without waiting for the interval. */
struct health_news {
    uint32_t connects; /* a will may have been sent between two */
    int is_paused, bulk_waits, has_held;
    int64_t dead;
    const char *stalled; /* as in the live state; lives for ever */
};

/* Fill the first group; zeros for the rest. */
struct health {
    const struct engine_context *ctx;
    struct sender *sender;
    const struct link *link;

    struct health_news reported;
    int64_t due_us;    /* the next one, also without news */
    int64_t rest_us;   /* none before */
    int64_t answer_us; /* one is in flight, at most until then; 0: none is */
    uint64_t behind;   /* it follows that send of a row; 0: all are answered */
    uint32_t failures; /* in a row */
    uint32_t cut; /* generation of the last connection that ended with one */
};

/* Send one if it is time.  Before rows are sent, no transaction open. */
void postbag__health_step(
    struct health *h, int64_t now_us, const char *stalled);
/* Any result; it takes its own. */
void postbag__health_settle(
    struct health *h, const struct settled *result, int64_t now_us);
/* Why the connection must end; NULL: it must not. */
const char *postbag__health_gives_up(struct health *h, int64_t now_us);
int64_t postbag__health_deadline(const struct health *h);

#endif
