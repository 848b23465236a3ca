/* SPDX-License-Identifier: MIT */
/*
 * Decides when to stop waiting for a PUBACK, so that the relay reconnects.  This
 * module does no I/O.  It has two checks.
 *
 * struct ack_timeout detects a connection that makes no progress.  Its timeout
 * restarts at each of these events:
 * - A PUBACK arrives.
 * - A message is sent while nothing else is in flight.
 * - The peer's kernel has received more bytes.  This gives a large message on a
 *   slow link the time that it needs.  The byte count is read only twice, halfway
 *   through the timeout and at its end, and the two counts are compared.
 *
 * struct overtaking detects a skipped message.  Brokers acknowledge in order.  So
 * if a message is unanswered a whole timeout after a later one was answered, the
 * broker has skipped it.
 */
#ifndef POSTBAG_SRC_ACK_TIMEOUT_H
#define POSTBAG_SRC_ACK_TIMEOUT_H

#include <stdint.h>

struct ack_timeout {
    int64_t since_us; /* time of the last progress */
    /* Set once the check halfway through the timeout has run.  That check fills the
     * two fields below. */
    int is_half_seen;
    /* Set if bytes were still waiting to be sent halfway through the timeout.  A
     * timeout that runs out is restarted only if this flag is set, because only
     * then may a slow transfer explain the missing PUBACK. */
    int was_moving;
    /* How many bytes the peer had received halfway through the timeout.  If it has
     * received more by the end of the timeout, the connection is making progress. */
    uint64_t taken;
};

/*
 * Detects that the broker has skipped one message while answering others.  A check
 * runs once per timeout period, and notes the newest answered message.  Any older
 * message that is still in flight at the next check counts as skipped.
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
/*
 * Returns 1 if the broker has skipped a message.  That means the message is still
 * in flight, although a later one was answered at least one timeout ago.
 *
 * Sends are numbered from 1.  `oldest` is the number of the oldest send in flight,
 * or 0 if there is none.  `answered` is the highest number that has been answered.
 */
int postbag__overtaking_check(struct overtaking *o, int64_t now_us,
    int64_t wait_us, uint64_t oldest, uint64_t answered);

/* Restarts the timeout.  Call it whenever the connection makes progress. */
void postbag__ack_timeout_restart(struct ack_timeout *p, int64_t now_us);
/* Returns the time at which to call postbag__ack_timeout_is_over next. */
int64_t postbag__ack_timeout_deadline(
    const struct ack_timeout *p, int64_t wait_us);
/* Returns 1 if the wait for a PUBACK has timed out.
 *
 * If bytes are still waiting to be sent, `taken` must point to the number of bytes
 * that the peer's kernel has received so far.  Otherwise pass NULL.  Getting that
 * number costs a system call, so do not call this function before the deadline. */
int postbag__ack_timeout_is_over(struct ack_timeout *p, int64_t now_us,
    int64_t wait_us, const uint64_t *taken);

#endif
