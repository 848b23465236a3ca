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

/* Does coalescing replace the log row `seq` with a newer row of the log?  Returns
 * 1, 0 or an error. */
POSTBAG_CHECK int postbag__coalesce_newer(const struct dest *d, int64_t seq);
/* Does coalescing replace the held row `seq` with a newer row?  The newer row may
 * be in the log or held, but not dead.  Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__coalesce_newer_than_held(
    const struct dest *d, int64_t seq);
/* Finds the oldest held row, other than a dead one, that the log row `seq`
 * replaces by coalescing.  Returns 1 and sets *out to its seq, or returns 0 or an
 * error. */
POSTBAG_CHECK int postbag__coalesce_older_held(
    const struct dest *d, int64_t seq, int64_t *out);
#endif
