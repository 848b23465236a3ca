/* SPDX-License-Identifier: MIT */
/*
 * The triggers for drop_oldest as releases 0.1.0 to 0.3.0 wrote them.  A database
 * keeps these old triggers until a newer relay starts, so verify.c needs their text
 * to recognize them as valid.  To create them, pass released_drop_trigger to
 * postbag__limits_write.
 */
#ifndef POSTBAG_SRC_RELEASED_LIMITS_H
#define POSTBAG_SRC_RELEASED_LIMITS_H

#include <stdio.h>

#include "outbox/limit_sql.h"
#include "outbox/limit_store.h"

/* clang-format off */
#define RELEASED_MAY_DROP \
    "o.priority = 0 AND o.seq > " RESERVED \
    " AND (NEW.coalesce IS NULL OR o.coalesce IS NOT NEW.coalesce)"

#define RELEASED_CUT_BY_ROWS \
    "(SELECT seq FROM (SELECT o.seq," \
    " " RELEASED_MAY_DROP " AND o.seq < NEW.seq AS may" \
    " FROM outbox o WHERE o.seq > " RESERVED " ORDER BY o.seq LIMIT 10000)" \
    " WHERE may LIMIT 1)"

#define RELEASED_CUT_WITHIN(rows) \
    "(SELECT seq FROM (SELECT seq, sum(b) OVER (ORDER BY seq" \
    "  ROWS UNBOUNDED PRECEDING) AS upto FROM (SELECT o.seq," \
    "   iif(" RELEASED_MAY_DROP " AND o.seq < NEW.seq," \
    " " DROP_BYTES ", 0) AS b" \
    "   FROM outbox o WHERE o.seq > " RESERVED " ORDER BY o.seq LIMIT " rows \
    ")) WHERE upto >= " NEEDED_BYTES " LIMIT 1)"
#define RELEASED_CUT_BY_BYTES \
    "ifnull(" RELEASED_CUT_WITHIN("16") ", " RELEASED_CUT_WITHIN("10000") ")"
/* clang-format on */

static inline void released_drop_trigger(char sql[LIMIT_TRIGGER_SIZE],
    enum limit_trigger which, const struct limits *l)
{
    if (which == LIMIT_ROWS && l->max_rows != 0)
        (void)snprintf(sql, LIMIT_TRIGGER_SIZE,
            DROP_BY_ROWS("", RELEASED_MAY_DROP, RELEASED_CUT_BY_ROWS),
            LIMIT_VALUES(l->max_rows));
    if (which == LIMIT_BYTES && l->max_bytes != 0)
        (void)snprintf(sql, LIMIT_TRIGGER_SIZE,
            DROP_BY_BYTES("", RELEASED_MAY_DROP, RELEASED_CUT_BY_BYTES), "",
            LIMIT_VALUES(l->max_bytes));
}

#endif
