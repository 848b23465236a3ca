/* SPDX-License-Identifier: MIT */
#include "query/drain_store.h"

#include "outbox/receipt_store.h"

int postbag__loss_summary_read(
    struct db *db, const char *dest, struct loss_summary *out)
{
    return SQL_GET(db,
        "SELECT total(n), (SELECT total(seq) FROM outbox_held"
        "  WHERE dest = ?1 AND state = 'dead')"
        " FROM outbox_lost WHERE dest = ?1 AND reason <> 'coalesced'",
        SQL_TEXT(dest), SQL_TO(&out->dropped), SQL_TO(&out->dead));
}

static int stop_at_first(void *ctx, const struct row *row)
{
    (void)ctx;
    (void)row;
    return 1;
}

#define UNSENT \
    "SELECT 1 FROM outbox_cursor c CROSS JOIN outbox o WHERE c.dest = ?1" \
    " AND seq > acked AND seq <= ?2 AND priority = lane" \
    " AND ifnull(o.dest = ?1, 1)"

/* The query repeats "priority > 0", because SQLite uses the partial index of urgent
 * rows only if that condition appears literally. */
int postbag__has_backlog(struct db *db, const char *dest, int64_t upto)
{
    const struct dest d = {.db = db, .name = dest};
    /* clang-format off */
    int found = SQL_FIND(db,
        UNSENT " AND lane > 0 AND priority > 0"
        " UNION ALL " UNSENT " AND lane = 0"
        " UNION ALL SELECT 1 FROM outbox_held"
        " WHERE dest = ?1 AND seq <= ?2 AND state <> 'dead'",
        SQL_TEXT(dest), SQL_INT(upto));
    /* clang-format on */

    return found != 0
               ? found
               : postbag__receipt_list_all(&d, 0, upto, stop_at_first, NULL);
}
