/* SPDX-License-Identifier: MIT */
/* How the triggers of releases 0.1.0 to 0.3.0 search for rows to drop, for
 * postbag__limits_write.  A database has them until a newer relay starts. */
#ifndef POSTBAG_SRC_RELEASED_LIMITS_H
#define POSTBAG_SRC_RELEASED_LIMITS_H

#include "schema/sql_parts.h"

#define RELEASED_CUT(rows) \
    "(SELECT seq FROM (SELECT seq, sum(b) OVER (ORDER BY seq" \
    "  ROWS UNBOUNDED PRECEDING) AS upto FROM (SELECT o.seq," \
    "   iif({may_drop} AND o.seq < NEW.seq, {bytes}, 0) AS b" \
    "   FROM outbox o WHERE o.seq > {reserved} ORDER BY o.seq LIMIT " rows \
    ")) WHERE upto >= {needed} LIMIT 1)"

static const struct sql_part released_search[] = {
    {"{cut_rows}",
        "(SELECT seq FROM (SELECT o.seq, {may_drop} AND o.seq < NEW.seq AS may"
        " FROM outbox o WHERE o.seq > {reserved} ORDER BY o.seq LIMIT 10000)"
        " WHERE may LIMIT 1)"},
    {"{cut_bytes}",
        "ifnull(" RELEASED_CUT("16") ", " RELEASED_CUT("10000") ")"},
    {"{may_drop}",
        "o.priority = 0 AND o.seq > {reserved}"
        " AND (NEW.coalesce IS NULL OR o.coalesce IS NOT NEW.coalesce)"},
    {"{skip}", ""},
    {0},
};

#endif
