/* SPDX-License-Identifier: MIT */
/* Forgetting done commands. */
#ifndef POSTBAG_SRC_INBOX_RETENTION_H
#define POSTBAG_SRC_INBOX_RETENTION_H

#include <stdint.h>

#include "base/log.h"
#include "base/moment.h"
#include "base/shared.h"
#include "db/db.h"

/* The newest so many arrivals are kept, whatever their age. */
enum { INBOX_KEEP_NEWEST = 1000 };

/* Zero it once; the sweep goes on where the last call stopped. */
struct inbox_sweep {
    int64_t from;
    int64_t excess; /* so many of the oldest are too many still */
    /* Of the last call: */
    int64_t forgotten;   /* of those that were too many */
    int64_t youngest_ms; /* how long ago the youngest of them was done */
};

struct inbox_purge {
    struct moment now;
    int64_t keep_ms;
    int64_t done_max_rows;
    int64_t dead_max_rows;
    int64_t rows; /* look at so many at most */
};

/*
 * Look at the next rows and delete those that were done longer than keep_ms
 * ago, by what is known for sure (postbag__moment_age_ms): a clock that jumps
 * moves nothing in the boot in which a row was done.  A row that was done
 * before the clock was set gets a date when it is, of now if it is of an
 * earlier boot, and so ages from there.  Without work no write transaction is
 * begun.
 *
 * Of more done rows than done_max_rows the oldest arrivals are deleted whatever
 * their age, and counted in inbox_sum: when they become too many the sweep
 * starts afresh.
 *
 * In a NORMAL transaction of its own: a delete that a power cut undoes is
 * done again, and until then the row only remembers longer than it must.
 *
 * more_out: 0 when the sweep has come to the end and starts afresh.
 * Returns OK, EBUSY (nothing done), or what SQLite ran into.
 */
POSTBAG_CHECK int postbag__inbox_purge(struct db *db, struct inbox_sweep *sweep,
    const struct inbox_purge *p, int64_t *deleted_out, int *more_out);

/*
 * Give up the oldest dead commands beyond dead_max_rows, p->rows of them at
 * most, in a NORMAL transaction of its own; without any, none is begun.
 * dropped_out: how many.
 * Returns OK, EBUSY (nothing done), or what SQLite ran into.
 */
POSTBAG_CHECK int postbag__inbox_cap_dead(
    struct db *db, const struct inbox_purge *p, int64_t *dropped_out);

struct inbox_retention_options {
    uint32_t keep_s, done_max_rows, dead_max_rows;
};

struct inbox_retention {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    const uint8_t *boot;
    struct inbox_retention_options options;
    int64_t next_us; /* do not look before */
    int is_due;      /* written since the last look, or out of its bounds */
    struct inbox_sweep sweep;
    int has_told;     /* that done commands are too many */
    int64_t given_up; /* dead ones; not told yet ... */
    int64_t tell_us;  /* ... nor before */
};

/* Do what is due, in transactions of its own.  did_change: the database was
 * written since the last step.  After an error the caller sets next_us. */
POSTBAG_CHECK int postbag__inbox_retention_step(
    struct inbox_retention *k, int64_t now_us, int did_change);
int64_t postbag__inbox_retention_deadline(const struct inbox_retention *k);
/* Say what is not told yet. */
void postbag__inbox_retention_end(struct inbox_retention *k);

#endif
