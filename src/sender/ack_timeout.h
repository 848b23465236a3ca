/* SPDX-License-Identifier: MIT */
/*
 * How long to wait for a PUBACK.  The time counts from the last progress.
 * Progress is a PUBACK, a send while nothing else is in flight, or more bytes
 * received by the peer's kernel.  Received bytes are progress because a large
 * message on a slow link needs a long time.  The byte count is read halfway
 * through the timeout and at its end.  Only bytes that move in that second half
 * count as progress.  This module does no I/O.
 *
 * Brokers acknowledge in order.  If a later message was answered a whole timeout
 * ago, the broker has skipped the earlier one, and the relay reconnects.
 */
#ifndef POSTBAG_SRC_ACK_TIMEOUT_H
#define POSTBAG_SRC_ACK_TIMEOUT_H

#include <stdint.h>

struct ack_timeout {
    int64_t since_us; /* time of the last progress */
    /* Set once the byte count was read halfway through the timeout. */
    int is_half_seen;
    /* Set if bytes still waited to be sent halfway through the timeout. */
    int was_moving;
    /* The bytes that the peer had received halfway through the timeout. */
    uint64_t taken;
};

/*
 * Detects that the broker has skipped one message while it answers others.  A
 * check runs once per timeout period.  It remembers the newest answered message.
 * If an older message is still in flight at the next check, the broker has
 * skipped it.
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
/* Returns 1 if postbag__overtaking_check is due.  Asking this first saves the
 * caller from searching for the oldest message in flight at every step. */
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
/* Returns 1 if the wait for a PUBACK has timed out.  *taken is the number of
 * bytes that the peer's kernel has received; pass NULL if no more bytes wait to
 * be sent.  Getting that number costs the caller a system call, so call this
 * function only once the deadline is reached. */
int postbag__ack_timeout_is_over(struct ack_timeout *p, int64_t now_us,
    int64_t wait_us, const uint64_t *taken);

#endif
