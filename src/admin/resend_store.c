/* SPDX-License-Identifier: MIT */
/* See resend_store.h. */
#include "admin/resend_store.h"

#include "base/error.h"
#include "inbox/withdrawal/run_epoch.h"
#include "outbox/fence.h"
#include "outbox/receipt_store.h"
#include "schema/meta_keys.h"

#define OF_LANE " WHERE dest = ?1 AND lane = ?2"
/* A delivery counts as recent if the clock was not set. */
#define IS_RECENT " AND (at_ms >= ?3 OR at_ms < ?4)"

/* Finds the seq up to which the lane stays confirmed, or leaves *upto unchanged if
 * no row does.
 *
 * We know only when the broker accepted a row.  Up to receipt_window rows that need a
 * receipt may still have been on their way to the back end at since_ms, for example if
 * its workers were stopped for the backup.  So the result goes that much further back.
 * If a row was confirmed even later, outbox_late has it or an older one. */
static int find_start(
    const struct dest *d, int lane, int64_t since_ms, int64_t *upto)
{
    int64_t old = 0;
    int err = SQL_GET(d->db,
        "SELECT max(upto) FROM outbox_acks" OF_LANE " AND upto < ("
        " SELECT ifnull(min(upto), 1 << 62) FROM ("
        "  SELECT upto FROM outbox_acks" OF_LANE IS_RECENT " UNION ALL"
        "  SELECT seq FROM outbox_late" OF_LANE IS_RECENT "))",
        SQL_TEXT(d->name), SQL_INT(lane), SQL_INT(since_ms),
        SQL_INT(POSTBAG_CLOCK_IS_SET_MS), SQL_TO(&old));

    return err == POSTBAG_OK
               ? postbag__receipt_before_window(d, lane, old, upto)
               : err;
}

/* The stored seq stays below the rows that the cursor has passed without a receipt. */
static int note_confirmed(const struct dest *d)
{
    return SQL_RUN(d->db,
        "INSERT INTO outbox_meta SELECT '" META_TAKEN_BACK "' || lane || dest,"
        " (SELECT min(seq) - 1 FROM (SELECT confirmed + 1 AS seq"
        "  UNION ALL SELECT seq FROM outbox_owed"
        "  WHERE dest = ?1 AND priority = lane"
        "  UNION ALL SELECT seq FROM outbox_held"
        "  WHERE dest = ?1 AND priority = lane AND state <> 'dead'))"
        " FROM outbox_receipt WHERE dest = ?1"
        " ON CONFLICT DO UPDATE SET value = max(value, excluded.value)",
        SQL_TEXT(d->name));
}

static int take_back(const struct dest *d, const int64_t *upto)
{
    int err = postbag__receipt_is_used(d);

    if (err == 0)
        return postbag__fail(&d->db->fault, POSTBAG_ESTATE,
            "this gateway has no receipts: set receipt_topic in its file");
    if (err == 1)
        err = note_confirmed(d);
    for (int i = 0; i < POSTBAG__LANES && err >= 0; i++)
        err = SQL_RUN(d->db,
            "UPDATE outbox_receipt SET confirmed = min(confirmed, max(?3,"
            " (SELECT first_seq - 1 FROM outbox_dest WHERE name = ?1),"
            " (SELECT ifnull(min(seq) - 1, 0) FROM outbox)))" OF_LANE,
            SQL_TEXT(d->name), SQL_INT(i), SQL_INT(upto[i]));
    if (err == POSTBAG_OK)
        err = postbag__runs_skip_epoch(d->db, d->name);
    if (err == POSTBAG_OK)
        err = postbag__fence(d);
    if (err != 1)
        return err;
    return SQL_RUN(d->db, "UPDATE outbox_dest SET owner = NULL WHERE name = ?1",
        SQL_TEXT(d->name));
}

int postbag__resend(const struct dest *d, int64_t since_ms)
{
    int64_t upto[POSTBAG__LANES] = {0};
    int err = POSTBAG_OK;

    /* The search grows with the kept rows, so it must not hold the write lock. */
    for (int i = 0; i < POSTBAG__LANES && err >= 0; i++)
        err = find_start(d, i, since_ms, &upto[i]);
    if (err >= 0)
        err = postbag__begin(d->db, DB_FULL);
    return err == POSTBAG_OK ? postbag__db_end(d->db, take_back(d, upto)) : err;
}
