/* SPDX-License-Identifier: MIT */
/*
 * Frees space when the disk runs out.  This runs in each engine that holds its
 * lease.  It deletes only the following data, the least valuable first:
 *
 *   1. Delivered messages (maintenance/purger.h).
 *   2. Expired messages.  They are also deleted if the outbox nears a size limit.
 *   3. The copies of replies that are kept to answer a repeated command.
 *   4. Dead messages, if they take more than 1/8 of the database.  The same rule
 *      applies separately to dead commands.
 *   5. With drop_oldest, the oldest bulk messages.
 */
#ifndef POSTBAG_SRC_ENGINE_RECLAIM_H
#define POSTBAG_SRC_ENGINE_RECLAIM_H

#include "inbox/inbox_yield.h"
#include "maintenance/housekeeper.h"
#include "sender/eviction.h"

/* To initialize this struct, set the first two members and zero the rest. */
struct reclaim {
    struct sender *sender;
    const struct housekeeper *housekeeper;

    int64_t next_us;  /* earliest time for the next step, if is_needed */
    int is_needed;    /* more work remains, so wake at next_us */
    int has_failed;   /* a step hit ENOSPC, so delete one row at a time */
    int64_t limit_us; /* when to refresh is_near_limit */
    int is_near_limit;
    struct eviction outbox;
    struct inbox_yield inbox;
};

/* Deletes some data if space is short.  Call it after the housekeeper's step.  Set
 * may_delete if the engine holds the lease and the database is not damaged. */
POSTBAG_CHECK int postbag__reclaim_step(
    struct reclaim *r, int64_t now_us, int may_delete);

static inline int64_t reclaim_deadline(const struct reclaim *r)
{
    return r->is_needed ? r->next_us : INT64_MAX;
}

#endif
