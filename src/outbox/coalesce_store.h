/* SPDX-License-Identifier: MIT */
/*
 * Queries for coalescing, which find out whether a newer row replaces an older
 * row.
 *
 * A row replaces older rows of the same coalesce, key and lane, for the
 * destinations that the newer row goes to.  The trigger deletes an older row
 * only if it goes to no other destination than the newer row does.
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

/* Does a newer row of the log replace this row?  1, 0 or an error. */
POSTBAG_CHECK int postbag__coalesce_newer(const struct dest *d, int64_t seq);
/* The same for a held row.  A newer held row can also replace it, but a dead
 * letter cannot. */
POSTBAG_CHECK int postbag__coalesce_newer_than_held(
    const struct dest *d, int64_t seq);
/* Finds the oldest retry or behind row that this log row replaces.  Returns 1
 * and its seq, 0, or an error. */
POSTBAG_CHECK int postbag__coalesce_older_held(
    const struct dest *d, int64_t seq, int64_t *out);
#endif
