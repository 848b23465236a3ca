/* SPDX-License-Identifier: MIT */
/*
 * How long to wait for a PUBACK.  The time counts from the last progress.
 * Progress is a PUBACK, a send while nothing else is in flight, or more bytes
 * received by the peer's kernel.  Bytes count because a large message on a slow
 * link is no fault.  The byte count is read at half time and at the end, so a
 * silent broker is still noticed at the end.  This module does no I/O.
 *
 * Brokers acknowledge in order.  If a later message was answered a whole timeout
 * ago, the broker has skipped the earlier one, and the relay reconnects.
 */
#ifndef POSTBAG_SRC_ACK_TIMEOUT_H
#define POSTBAG_SRC_ACK_TIMEOUT_H

#include <stdint.h>

struct ack_timeout {
    int64_t since_us; /* time of the last progress */
    int is_half_seen; /* half of the wait has passed and was checked */
    int was_moving;   /* at half time, bytes were still being sent */
    uint64_t taken;   /* bytes that the peer had received at half time */
};

/*
 * The broker may skip one message while it answers others.  Checked once per
 * timeout: is the oldest message in flight older than one that was already
 * answered at the previous check?
 */
struct overtaking {
    int64_t check_us; /* when the next check is due */
    /* Sends are numbered from 1.  This is the highest number that the broker had
     * answered at the last check. */
    uint64_t answered;
};

/* Call for each new connection. */
void postbag__overtaking_restart(
    struct overtaking *o, int64_t now_us, int64_t wait_us);
/* Returns 1 if a check is due.  Until then, the caller need not search for the
 * oldest message in flight. */
int postbag__overtaking_is_due(const struct overtaking *o, int64_t now_us);
/* Returns 1 if the broker has skipped a message for a whole timeout.  Sends are
 * numbered from 1.  `oldest` is the number of the oldest send in flight, or 0 if
 * there is none.  `answered` is the highest number that has been answered. */
int postbag__overtaking_check(struct overtaking *o, int64_t now_us,
    int64_t wait_us, uint64_t oldest, uint64_t answered);

/* Call after any progress. */
void postbag__ack_timeout_restart(struct ack_timeout *p, int64_t now_us);
/* When to check again. */
int64_t postbag__ack_timeout_deadline(
    const struct ack_timeout *p, int64_t wait_us);
/* Returns 1 on a timeout.  *taken is the number of bytes that the peer's kernel
 * has received; pass NULL if no more bytes wait to be sent.  Reading that number
 * costs a system call, so call this only once the deadline is reached. */
int postbag__ack_timeout_is_over(struct ack_timeout *p, int64_t now_us,
    int64_t wait_us, const uint64_t *taken);

#endif
