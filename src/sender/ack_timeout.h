/* SPDX-License-Identifier: MIT */
/*
 * How long to wait for a PUBACK.  The time counts from the last progress: a
 * PUBACK, a first send, or bytes that the peer's kernel took, since a large
 * message on a slow link is no fault.  Bytes are compared at half time and at
 * the end, so a silent broker is still noticed at the end.  Pure.
 *
 * Brokers acknowledge in order, so a message that was overtaken one timeout ago
 * was skipped.  The relay then reconnects.
 */
#ifndef POSTBAG_SRC_ACK_TIMEOUT_H
#define POSTBAG_SRC_ACK_TIMEOUT_H

#include <stdint.h>

struct ack_timeout {
    int64_t since_us; /* of the last progress */
    int is_half_seen; /* half of the wait has passed and was checked */
    int was_moving;   /* at half time, bytes were still being sent */
    uint64_t taken;   /* bytes that the peer's kernel had by then */
};

/*
 * The broker may skip one message while it answers others.  Checked once per
 * timeout: is the oldest message in flight older than one that was already
 * answered at the previous check?
 */
struct overtaking {
    int64_t check_us;  /* the next check */
    uint64_t answered; /* the last answered send at the last check */
};

/* Call for each new connection. */
void postbag__overtaking_restart(
    struct overtaking *o, int64_t now_us, int64_t wait_us);
/* Is a check due?  Saves searching for the oldest message. */
int postbag__overtaking_is_due(const struct overtaking *o, int64_t now_us);
/* Returns 1 on a timeout.  `oldest` and `answered` are numbers of sends, counted
 * from 1.  `oldest` is 0 if nothing is in flight. */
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
