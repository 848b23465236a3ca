/* SPDX-License-Identifier: MIT */
/* Keeps the relay from loading a huge column.  Runs on the engine's thread. */
#include "outbox/oversize.h"

#include "base/error.h"
#include "db/db_size.h"

/* A column with more bytes than this counts as oversized.  The limit leaves room
 * for 64 MQTT user properties whose names and values all have the largest size. */
enum { COLUMN_MAX = 8 * 1024 * 1024 };

/* The columns that can be oversized.  Bit i of a mask stands for columns[i]. */
static const char *const columns[] = {
    "key", "type", "content_type", "headers", "boot", "coalesce"};
enum { COLUMNS = sizeof(columns) / sizeof(columns[0]) };

int postbag__oversize_mask(struct db *db, int64_t seq)
{
    int mask = 0;

    for (int i = 0; i < COLUMNS; i++) {
        int size = postbag__db_value_size(db, "outbox", columns[i], seq);

        if (size < 0)
            return size;
        mask |= (size > COLUMN_MAX) << i;
    }
    return mask;
}

int postbag__oversize_limit(struct db *db)
{
    int before = postbag__db_limit_values(db, -1);

    if (before > COLUMN_MAX) /* never raise the limit */
        (void)postbag__db_limit_values(db, COLUMN_MAX);
    return before;
}

/* Measuring each column is slow.  So the row is first read with SQLite's limit on
 * the length of a value lowered to COLUMN_MAX.  The columns are measured only if
 * that read fails with ETOOBIG.
 *
 * The payload is allowed to exceed COLUMN_MAX, but it makes the first read fail
 * too.  So if nothing in columns[] is oversized, the row is read again with the
 * normal limit. */
int postbag__fetch_unless_oversize(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out)
{
    int before = postbag__oversize_limit(d->db);
    int err = postbag__outbox_fetch(d, seq, arena, out);
    int mask;

    (void)postbag__db_limit_values(d->db, before);
    if (err != POSTBAG_ETOOBIG)
        return err;
    mask = postbag__oversize_mask(d->db, seq);
    if (mask < 0)
        return mask;
    for (int i = 0; i < COLUMNS; i++) {
        if (mask & 1 << i)
            return postbag__fail(&d->db->fault, POSTBAG_EINVAL,
                "malformed: column %s has more than %d bytes; the dead letter"
                " omits every such column",
                columns[i], COLUMN_MAX);
    }
    return postbag__outbox_fetch(d, seq, arena, out);
}
