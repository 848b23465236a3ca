/* SPDX-License-Identifier: MIT */
#include "outbox/pressure_store.h"

int64_t postbag__bulk_part(int64_t limit)
{
    int64_t urgent = limit / 8;

    if (urgent == 0 && limit > 1)
        urgent = 1;
    return limit - urgent;
}

#define META(key) "(SELECT value FROM main.outbox_meta WHERE key = '" key "')"

static const char pressure_sql[] = "SELECT " ROWS_WAIT("main.") ", " BYTES_WAIT(
    "main.") ", " META("max_rows") ", " META("max_bytes");

int postbag__pressure_prepare(struct db *db, struct stmt *s)
{
    return postbag__prepare(db, s, pressure_sql);
}

/* Of what bulk may take: below 1000 every put is taken. */
static int64_t fill(int64_t waits, int64_t limit)
{
    return limit == 0 ? 0 : waits * 1000 / postbag__bulk_part(limit);
}

int postbag__pressure_read(struct stmt *s, struct postbag_pressure *out)
{
    int err = postbag__only_row(s);

    if (err != POSTBAG_OK)
        return err;
    out->rows = postbag__col_i64(s, 0);
    out->bytes = postbag__col_i64(s, 1);
    out->max_rows = postbag__col_i64(s, 2);
    out->max_bytes = postbag__col_i64(s, 3);
    out->rows_fill = fill(out->rows, out->max_rows);
    out->bytes_fill = fill(out->bytes, out->max_bytes);
    postbag__reset(s);
    return POSTBAG_OK;
}
