/* SPDX-License-Identifier: MIT */
#include "outbox/drop_store.h"

#include "db/db.h"
#include "schema/drop_sql.h"
#include "schema/sql_parts.h"

/* Row by row, since a larger statement would need a temporary file. */
int postbag__drop_rows(
    struct db *db, const int64_t seqs[], int count, const char *reason)
{
    static const char *const steps[] = {
        "{count}", DROP_SUM_UP("{reason}"), "{delete}"};
    const struct sql_part parts[] = {{"{reason}", reason}, {0}};
    int err = POSTBAG_OK;

    for (int i = 0; i < 3 && err == POSTBAG_OK; i++) {
        struct sql_text text = postbag__sql_text(parts, steps[i]);
        struct stmt s;

        postbag__drop_expand(text.sql, sizeof(text.sql),
            "o.seq = ?1 AND " POSTBAG__MAY_DROP,
            "(SELECT priority FROM outbox WHERE seq = ?1)");
        err = postbag__prepare(db, &s, text.sql);
        for (int k = 0; k < count && err == POSTBAG_OK; k++)
            err = postbag__run(POSTBAG__BIND(&s, SQL_INT(seqs[k])));
        postbag__finish(&s);
    }
    return err;
}
