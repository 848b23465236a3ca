/* SPDX-License-Identifier: MIT */
/* See fence.h. */
#include "outbox/fence.h"

#include "db/db.h"
#include "outbox/prefix_store.h"
#include "outbox/receipt_options.h"
#include "outbox/retention.h"

int postbag__fence(const struct dest *d)
{
    int64_t epoch = 0;
    int err = SQL_FIND(d->db,
        "UPDATE outbox_dest SET epoch = epoch + 1 WHERE name = ?1"
        " RETURNING epoch",
        SQL_TEXT(d->name), SQL_TO(&epoch));

    if (err != 1)
        return err;
    err = postbag__receipt_options_skip_epoch(d->db, d->name, epoch);
    if (err == POSTBAG_OK)
        err = postbag__retention_skip_epoch(d->db, d->name, epoch);
    if (err == POSTBAG_OK)
        err = postbag__prefixes_follow_epoch(d->db, d->name, epoch);
    return err == POSTBAG_OK ? 1 : err;
}
