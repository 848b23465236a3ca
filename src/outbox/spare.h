/* SPDX-License-Identifier: MIT */
/*
 * The spare file keeps disk space from the WAL, so that the checkpoint can finish
 * after the WAL has filled the disk.  Unlike the space ahead in the database file,
 * it outlasts the relay and other programs' checkpoints.
 *
 * Its share shrinks as the disk fills.  The rest is for an application whose own
 * tables take the last byte, since even a DELETE needs the WAL.
 */
#ifndef POSTBAG_SRC_OUTBOX_SPARE_H
#define POSTBAG_SRC_OUTBOX_SPARE_H

#include "base/shared.h"
#include "outbox/room.h"

/* The space ahead that the database file gets before the spare file gets any. */
#define SPARE_AHEAD_BYTES(room) (DB_AHEAD_BYTES + 2 * (room)->max_payload)

/* Start with all zeros. */
struct spare {
    /* The database file holds the share instead.  Plain SQL relies on that space,
       and after a crash and a rollback nobody would free it here. */
    int has_no_share;
    int gives_all; /* for an operator: all of the rest at once, if it is needed */
    int64_t release_us; /* the earliest time for the next part of the rest */
    int64_t pause_us;
    int64_t grow_us; /* the next try after the file could not grow */
};

/* Follows a measurement.  Returns 1 if the size has changed, 0 or an error. */
POSTBAG_CHECK int postbag__spare_step(struct spare *s, const struct room *r,
    struct shared *shared, int64_t now_us);
/* How far the file may grow so that a checkpoint can finish beside a WAL of
 * SQLite's default length.  0 if no limit is needed, or none would help. */
int64_t postbag__spare_growth_limit(const struct room *r);
/* One such step without a housekeeper, outside a transaction. */
POSTBAG_CHECK int postbag__spare_adjust(
    struct db *db, const struct postbag_port *port, int gives_all);

#endif
