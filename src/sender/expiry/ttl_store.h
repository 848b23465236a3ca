/* SPDX-License-Identifier: MIT */
/* The SQL for expiry.  It finds the rows that may expire, and stores the times at
 * which the relay first saw rows without a usable timestamp. */
#ifndef POSTBAG_SRC_TTL_STORE_H
#define POSTBAG_SRC_TTL_STORE_H

#include "db/db.h"
#include "outbox/dest.h"
#include "outbox/row.h"
#include "sender/expiry/first_seen.h"

/* The columns that give the age of a row of the log, or of a held row. */
struct ageing {
    /* Only seq, ttl_ms, created_ms, boot, mono_ms and `priority` are set. */
    struct row row;
    int is_ours; /* addressed to this destination, or to all */
};

/* Starts the query `s`, which selects up to `limit` rows of the lane, in order,
 * after the seq `after`.  The return value is that of SQL_SELECT.  Read each row
 * with postbag__ttl_read. */
POSTBAG_CHECK int postbag__ttl_select_ahead(const struct dest *d,
    struct stmt *s, int lane, int64_t after, uint32_t limit);
void postbag__ttl_read(struct stmt *s, struct ageing *out);

/* Finds the next held row that has a ttl_ms and is not dead.  The search starts
 * after the seq `after`.  Returns 1 if there is such a row, 0 if not, or an error. */
POSTBAG_CHECK int postbag__ttl_held(
    const struct dest *d, int64_t after, struct ageing *out);

/* Finds the *unstamped* rows: those that have a ttl_ms, and were put by plain SQL
 * or before the clock was set.  Their timestamps do not always give their age, so
 * the age is counted from when the relay first saw them.
 *
 * Sets *newest to the seq of the last unstamped row in the log, or to 0.
 *
 * Also updates *live, so that it includes the rows that may be sent again:
 * - live->first_held and live->last_held become the lowest and highest seq of the
 *   unstamped rows that are held, dead or owed.
 * - The caller must have set live->settled.  It is lowered until the log's
 *   unconfirmed rows come after it.  Only unconfirmed rows up to the saved cursors
 *   are found. */
POSTBAG_CHECK int postbag__ttl_unstamped(
    const struct dest *d, int64_t *newest, struct live_rows *live);
/* postbag__ttl_load reads the times at which rows were first seen.
 * postbag__ttl_save replaces them, in a transaction that has checked the lease. */
POSTBAG_CHECK int postbag__ttl_load(
    const struct dest *d, struct first_seen *out);
POSTBAG_CHECK int postbag__ttl_save(
    const struct dest *d, const struct first_seen *seen);

#endif
