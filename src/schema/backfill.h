/* SPDX-License-Identifier: MIT */
/*
 * The second step of a migration (migrations.h): a few rows, a pause
 * in which others write, and so on.  How far it is stands in the database and
 * commits with the rows, so any engine of the new version goes on with it, also
 * one that stands by, and a power cut only repeats a batch.  Engine thread.
 */
#ifndef POSTBAG_SRC_BACKFILL_H
#define POSTBAG_SRC_BACKFILL_H

#include "base/shared.h"
#include "db/db.h"

/* Of one transaction; the last row may pass the bytes. */
enum { BACKFILL_ROWS = 64, BACKFILL_BYTES = 64 * 1024 };

/* One batch, if *due_us has come: 0 at first, INT64_MAX when all is filled. */
POSTBAG_CHECK int postbag__backfill_step(
    struct db *db, struct shared *shared, int64_t now_us, int64_t *due_us);

#endif
