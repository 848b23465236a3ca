/* SPDX-License-Identifier: MIT */
/*
 * The lock files of a destination.  The kernel frees a dead process's locks, so
 * they show at once whether an owner or a standby is alive.
 *
 * An owner holds the first file.  One that has replaced a hung owner holds the
 * second until the first is free.  With a single file it would look dead as
 * soon as the hung one died.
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
    struct postbag_lock *held[LEASE_FILES]; /* NULL: not held */
    int has_warned; /* a failure to lock has been logged */
};

/* The path of one of these files; the caller frees it.  NULL: no memory. */
char *postbag__lease_lock_path(const char *db_path, const char *dest, int file);

/* OK or ENOMEM.  Close it in either case. */
POSTBAG_CHECK int postbag__lease_locks_open(struct lease_locks *k,
    const struct postbag_port *port, const struct log *log, const char *db_path,
    const char *dest);
void postbag__lease_locks_close(struct lease_locks *k);

/* Locks both owner files, or neither.  OK proves that no other relay owns the
 * destination or is taking it over.  EBUSY: one does.  Other errors: unknown. */
POSTBAG_CHECK int postbag__lease_locks_claim(struct lease_locks *k);
/* As the owner: holds the first file if it is free, else the second. */
void postbag__lease_locks_own(struct lease_locks *k);
/* Frees both owner files. */
void postbag__lease_locks_release(struct lease_locks *k);

void postbag__lease_locks_stand_by(struct lease_locks *k);
/* Is a standby waiting?  1 also if that cannot be found out. */
int postbag__lease_locks_see_standby(struct lease_locks *k);

#endif
