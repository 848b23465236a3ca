/* SPDX-License-Identifier: MIT */
/*
 * Lets other messages pass those that wait in the log for a probe or for a held
 * row of their key.
 *
 * The cursor is a prefix, so a row can be passed only by copying it to the held
 * queue, where it takes over twice the space.  Waiting rows are copied, a
 * look-ahead per commit, only for one of these reasons:
 *
 *   - a later row of the look-ahead is delivered or held, or blocks its key
 *     until it can be dropped;
 *   - the look-ahead is full, and a row beyond it need not wait;
 *   - max_rows or max_bytes is half used.
 *
 * Unless the broker is known to accept the other message, the copies stop while
 * the queue is still small (held_limit.h).  That message is then sent from where
 * it stands, as a probe, and again when the cursor gets there.  If the broker
 * does accept it, the queue may fill its share.  Beyond that, dead letters are
 * dropped, and then the oldest waiting messages, bulk first.
 */
#ifndef POSTBAG_SRC_SENDER_RETRY_PASS_H
#define POSTBAG_SRC_SENDER_RETRY_PASS_H

#include "sender/expiry/expiry.h"
#include "sender/retry/probe.h"
#include "sender/transmit.h"

struct pass_lane {
    int64_t since_us; /* a row waits since then; 0: none */
    int64_t alone_to; /* a group has failed: up to here, copy rows singly */
    int64_t searched; /* beyond the look-ahead, all rows up to here must wait */
    int64_t next;     /* the row after those; 0: not found */
    uint32_t topic;   /* of that row */
    int64_t accepted; /* the last such row that was accepted as a probe */
};

struct passing {
    struct sender_context *ctx;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    struct probe *probe;
    const struct expiry *expiry;
    struct transmit *transmit;

    struct pass_lane lanes[POSTBAG__LANES];
    uint32_t changes;   /* of the probe, when the searches began */
    uint32_t refreshes; /* of the held queue, when the fill was read */
    int is_filling;     /* a size limit is half used */
    int64_t due_us;
};

/* The row waits in the log.  Returns 0 if it must be copied by itself instead. */
int postbag__pass_wait(struct passing *p, int lane, const struct entry *e);
/* Copies and drops what is due.  force: do not wait for a larger group. */
POSTBAG_CHECK int postbag__pass_step(
    struct passing *p, int64_t now_us, int force);
void postbag__pass_note_puback(struct passing *p, const struct slot *slot);
/* After a step's other sends: probes a row beyond the look-ahead, if need be. */
POSTBAG_CHECK int postbag__pass_probe(struct passing *p, int64_t now_us);

#endif
