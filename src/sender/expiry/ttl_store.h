/* SPDX-License-Identifier: MIT */
/* The SQL of expiry: the rows that may expire, and the first-seen times. */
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

/* Like SQL_SELECT, for at most `limit` rows of a lane after seq `after`, in
 * order.  postbag__ttl_read reads the current row. */
POSTBAG_CHECK int postbag__ttl_select_ahead(const struct dest *d,
    struct stmt *s, int lane, int64_t after, uint32_t limit);
void postbag__ttl_read(struct stmt *s, struct ageing *out);

/* The next held row after seq `after` that has a ttl_ms and is not dead: 1, 0
 * or an error. */
POSTBAG_CHECK int postbag__ttl_held(
    const struct dest *d, int64_t after, struct ageing *out);

/* Finds the rows whose age must be counted from when they were first seen.  They
 * have a ttl_ms, but their timestamps may not give their age in this boot or the
 * next.  Sets *newest to the last such row in the log, or to 0.  Sets the range
 * of such held rows in *live.  The range includes dead rows and copies of
 * unconfirmed rows, since both may be sent again.  Also lowers live->settled to
 * below the unconfirmed rows. */
POSTBAG_CHECK int postbag__ttl_unstamped(
    const struct dest *d, int64_t *newest, struct live_rows *live);
/* postbag__ttl_load reads the times at which rows were first seen.
 * postbag__ttl_save replaces them, in a transaction that has checked the lease. */
POSTBAG_CHECK int postbag__ttl_load(
    const struct dest *d, struct first_seen *out);
POSTBAG_CHECK int postbag__ttl_save(
    const struct dest *d, const struct first_seen *seen);

#endif
