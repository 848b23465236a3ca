/* SPDX-License-Identifier: MIT */
/* See oversize.h.  Engine thread. */
#include "outbox/oversize.h"

#include "base/error.h"
#include "db/db_size.h"

/* Twice what 64 user properties of the largest size take. */
enum { COLUMN_MAX = 8 * 1024 * 1024 };

/* In the order of the mask's bits. */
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

/* Measuring is slow, so only a row that hits the limit is measured.  It may
 * turn out to be a large payload, which max_payload has allowed. */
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
