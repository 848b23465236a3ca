/* SPDX-License-Identifier: MIT */
/* The texts are part of the database format. */
#include "schema/drop_sql.h"

#include "schema/sql_parts.h"

/* For the books of each destination.  Bytes above the newest running total
 * were never counted as put. */
static const char count_sql[] =
    "UPDATE outbox_cursor SET settled_rows = settled_rows + l.n,"
    " settled_bytes = settled_bytes + l.bytes, dropped = dropped + l.ours,"
    " passed = passed + l.n - l.ours FROM (SELECT d.name, count(*) AS n,"
    "  sum(o.dest IS NULL OR o.dest = d.name) AS ours,"
    "  sum(iif(o.seq <= (SELECT max(seq) FROM outbox_sum), {bytes}"
    ", 0)) AS bytes FROM outbox o CROSS JOIN outbox_dest d WHERE {rows}"
    "  GROUP BY d.name) l WHERE dest = l.name AND lane = {lane};";

/* What each destination loses of its own: l.name, lo, hi, n, bytes. */
static const char losses_sql[] =
    "(SELECT d.name, min(o.seq) AS lo, max(o.seq) AS hi, count(*) AS n,"
    "  sum({bytes}) AS bytes FROM outbox o CROSS JOIN outbox_dest d"
    "  WHERE {rows} AND (o.dest IS NULL OR o.dest = d.name)"
    "  GROUP BY d.name) l";

static const char delete_sql[] = "DELETE FROM outbox WHERE seq IN"
                                 " (SELECT o.seq FROM outbox o WHERE {rows});";

void postbag__drop_expand(
    char *sql, size_t size, const char *rows, const char *lane)
{
    const struct sql_part parts[] = {{"{count}", count_sql},
        {"{losses}", losses_sql}, {"{delete}", delete_sql}, {"{rows}", rows},
        {"{lane}", lane}, {0}};

    postbag__sql_expand(sql, size, parts);
    postbag__sql_expand(sql, size, postbag__common_parts);
}
