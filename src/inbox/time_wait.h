/* SPDX-License-Identifier: MIT */
/*
 * Applies the server's time to dated commands, while the gateway's clock is in doubt.
 *
 * Every way to take a command compares expirytime with the gateway's wall clock, and obeys
 * the columns expires_ms and due_ms.  So if that clock is slow, the relay ends the lifetime
 * in expires_ms at expirytime.  If it cannot tell yet whether expirytime has passed, it
 * sets due_ms to TIME_WAIT_MS after the arrival, and ends that wait when it can.
 *
 * If that clock is fast, the lifetime replaces the header expirytime.  After a reboot, the
 * lifetime counts from received_ms, so that column then gets the server's time.  Otherwise
 * a clock that has become right would let the command run late.
 *
 * A command can still be as late as the gateway's clock is behind, in these cases:
 * - The gateway has no receipts, or the back end sends no time_ms.
 * - No prompt answer comes within TIME_WAIT_MS.  The last estimate then applies, if there
 *   is one, and that falls behind by 17 s a day.
 * - The command's wait for a missing version ends before the server answers.
 * - CLOCK_BOOTTIME does not count a suspend.
 * - The clock is slow, but counts as synchronized.
 * - The command has waited through a reboot, and the clock then looks right.  It does if
 *   the time was saved after the arrival.  It also does once it has passed the arrival, if
 *   both boots began within a minute of the same time, as after a container's restart.
 * - The command is forwarded.  That applies the lifetime and the rule for reboots, but
 *   does not compare expirytime with the clock.
 */
#ifndef POSTBAG_SRC_INBOX_TIME_WAIT_H
#define POSTBAG_SRC_INBOX_TIME_WAIT_H

#include "base/shared.h"
#include "inbox/inbox_store.h"
#include "outbox/lease.h"

/* After this time without an answer, a command runs by the gateway's clock. */
enum { TIME_WAIT_MS = 30000 };

struct deadline_ruling {
    /* By the server's clock, or INT64_MAX if that is not needed. */
    int64_t left_ms;
    int must_wait;
    /* The server's time, if the lifetime replaces expirytime.  Otherwise it is 0. */
    int64_t true_ms;
};

/* Judges the deadline end_ms, which is INT64_MAX if there is none.  `shared` may be NULL. */
struct deadline_ruling postbag__time_wait_rule(
    struct shared *shared, int64_t end_ms, const struct inbox_now *now);
/* Shortens the lifetime of an arriving command, or makes it wait.  The caller omits the
 * header expirytime if r.true_ms is set. */
void postbag__time_wait_apply(
    struct inbox_arrival *a, struct deadline_ruling r);
/* Makes an arriving command without a key wait as long as an earlier one, so that the two
 * keep their order.  Call it in the transaction that stores the command. */
POSTBAG_CHECK int postbag__time_wait_follow(
    struct shared *shared, struct db *db, struct inbox_arrival *a);
/* Call this after the commit of a command that waits. */
void postbag__time_wait_begin(struct shared *shared, int64_t end_ms);
/* Applies what has become known to the unfinished commands of this boot.  Returns 1 if it
 * has changed any, 0, or an error.  Only the lease's owner calls it. */
POSTBAG_CHECK int postbag__time_wait_review(struct lease *lease);

#endif
