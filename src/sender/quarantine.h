/* SPDX-License-Identifier: MIT */
/*
 * Acts on poison-message detection (poison.h): sets a suspect aside in the held
 * queue, decides when it may be tried, and dead-letters it once it is proven.
 * A row's stored error records that it is a suspect.
 */
#ifndef POSTBAG_SRC_SENDER_QUARANTINE_H
#define POSTBAG_SRC_SENDER_QUARANTINE_H

#include "sender/held_queue.h"

struct quarantine {
    struct sender_context *ctx;
    struct poison *poison;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
};

/* What is known against a held row. */
struct evidence {
    int is_suspect; /* of ending connections or the process */
    int deaths;     /* crashes with it in flight */
};

/* The connection has ended, and every send on it has its result. */
POSTBAG_CHECK int postbag__quarantine_disconnect(
    const struct quarantine *q, enum suspicion_end end);
/* Before a row of the log, or a held one, is sent.  Return an attempt_result. */
POSTBAG_CHECK int postbag__quarantine_check(
    const struct quarantine *q, int lane, struct entry *e);
POSTBAG_CHECK int postbag__quarantine_check_held(const struct quarantine *q,
    int64_t seq, int64_t now_us, struct evidence *out);

#endif
