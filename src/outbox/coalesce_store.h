/* SPDX-License-Identifier: MIT */
/*
 * Queries for coalescing.  They find out whether a newer row replaces an older one.
 *
 * A row replaces the older rows that have the same `coalesce`, key and lane, but
 * only for its own destinations.  For example, suppose that an old row is for the
 * destinations A and B, and a new row is for A alone.  B still needs the old row,
 * so the coalescing trigger does not delete it.
 */
#ifndef POSTBAG_SRC_COALESCE_STORE_H
#define POSTBAG_SRC_COALESCE_STORE_H

#include "outbox/dest.h"
#include "outbox/row.h"

/* SQL condition: row `newer` replaces row `older`.  The caller must also
 * compare their destinations. */
#define COALESCE_ALIKE(newer, older) \
    newer ".coalesce = " older ".coalesce AND " newer ".seq > " older \
          ".seq AND " newer ".key IS " older ".key AND " newer \
          ".priority = " older ".priority"

/* Returns 1 if a newer row in the log replaces the log row `seq` by coalescing,
 * 0 if none does, or an error. */
POSTBAG_CHECK int postbag__coalesce_newer(const struct dest *d, int64_t seq);
/* Returns 1 if a newer row replaces the held row `seq` by coalescing, 0 if none
 * does, or an error.  The newer row may be in the log or held.  Dead rows do not
 * count. */
POSTBAG_CHECK int postbag__coalesce_newer_than_held(
    const struct dest *d, int64_t seq);
/* Finds the oldest held row, other than a dead one, that the log row `seq`
 * replaces by coalescing.  Returns 1 and sets *out to its seq, or returns 0 or an
 * error. */
POSTBAG_CHECK int postbag__coalesce_older_held(
    const struct dest *d, int64_t seq, int64_t *out);
#endif
