/* SPDX-License-Identifier: MIT */
/* What the rest of the bridge knows about one broker, and may ask of the
 * endpoint that connects to it. */
#ifndef POSTBAG_SRC_BRIDGE_PEER_H
#define POSTBAG_SRC_BRIDGE_PEER_H

#include "bridge/direct.h"
#include "bridge/replay.h"

enum { LANES = 4 };

struct peer {
    struct postbag_wake *wake; /* of the thread that stores its messages */
    struct direct direct;
    atomic_int is_up;
    atomic_int is_store_full; /* its messages wait for room under a limit */
    atomic_int is_refetching; /* reconnecting to fetch those messages */
    atomic_int has_blocked_topics; /* see blocked.h */
    atomic_int must_subscribe;     /* subscribe again, to get a replay */
    atomic_int has_new_rows;       /* the inbox has new rows for it */

    /* Guarded by the store's lock. */
    struct replay replay;
    int64_t delivered[LANES]; /* the outbox's cursors before that replay */
    int64_t first_held;       /* the oldest seq that was held then */
    int is_read;              /* its backlog and replay are stored */
    int was_read;             /* is_read has been set on some connection */
    int awaits_target;        /* see RETAINED_WAIT */
    int64_t sweep_us;         /* when to delete obsolete records */
    int may_echo;             /* a subscription may lack No Local */
};

#endif
