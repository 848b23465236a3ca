/* SPDX-License-Identifier: MIT */
/*
 * Lock files show at once whether a relay is alive, because the kernel releases the
 * locks of a dead process.  Each destination has two lock files for the owner of
 * its lease, and one for a standby.
 *
 * The owner normally locks the file LEASE_FIRST.  But a hung relay keeps that lock
 * even after it is replaced.  The new owner then keeps LEASE_SECOND locked until
 * LEASE_FIRST is free.  Without a lock of its own, the new owner would look dead as
 * soon as the hung relay died.
 */
#ifndef POSTBAG_SRC_OUTBOX_LEASE_LOCKS_H
#define POSTBAG_SRC_OUTBOX_LEASE_LOCKS_H

#include "base/log.h"
#include "postbag/port.h"

enum { LEASE_FIRST, LEASE_SECOND, LEASE_STANDBY, LEASE_FILES };

struct lease_locks {
    const struct postbag_port *port;
    const struct log *log;
    const char *db_path; /* borrowed */
    char *paths[LEASE_FILES];
    /* The lock on each file, or NULL if this relay has not locked the file. */
    struct postbag_lock *held[LEASE_FILES];
    int has_warned; /* a failure to lock has been logged */
};

/* Returns the path of a lock file, or NULL if out of memory.  `file` is
 * LEASE_FIRST, LEASE_SECOND or LEASE_STANDBY.  The caller frees the path. */
char *postbag__lease_lock_path(const char *db_path, const char *dest, int file);

/* Returns OK or ENOMEM.  Call postbag__lease_locks_close in either case. */
POSTBAG_CHECK int postbag__lease_locks_open(struct lease_locks *k,
    const struct postbag_port *port, const struct log *log, const char *db_path,
    const char *dest);
void postbag__lease_locks_close(struct lease_locks *k);

/* Locks both LEASE_FIRST and LEASE_SECOND, or neither.  Returns EBUSY if another
 * relay owns the destination or is taking it over.  OK proves that there is no such
 * relay.  Any other error proves nothing. */
POSTBAG_CHECK int postbag__lease_locks_claim(struct lease_locks *k);
/* Called by the lease's owner.  Locks LEASE_FIRST if that file is free, and
 * otherwise LEASE_SECOND. */
void postbag__lease_locks_own(struct lease_locks *k);
/* Unlocks LEASE_FIRST and LEASE_SECOND. */
void postbag__lease_locks_release(struct lease_locks *k);

void postbag__lease_locks_stand_by(struct lease_locks *k);
/* Returns 1 if a standby relay is waiting.  To find out, it tries to lock the file
 * LEASE_STANDBY.  Any failure to get that lock is taken as a sign of a standby. */
int postbag__lease_locks_see_standby(struct lease_locks *k);

#endif
