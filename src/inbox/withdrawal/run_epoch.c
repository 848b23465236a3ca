/* SPDX-License-Identifier: MIT */
/* See run_epoch.h. */
#include "inbox/withdrawal/run_epoch.h"

int postbag__runs_skip_epoch(struct db *db, const char *dest)
{
    if (!postbag__has_column(db, "inbox_run", "epoch"))
        return POSTBAG_OK;
    return SQL_RUN(db,
        "UPDATE main.inbox_run SET epoch = epoch + 1 WHERE dest = ?1",
        SQL_TEXT(dest));
}
