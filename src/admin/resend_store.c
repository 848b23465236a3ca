/* SPDX-License-Identifier: MIT */
/* See resend_store.h. */
#include "admin/resend_store.h"

#include "base/error.h"
#include "base/lesser.h"
#include "inbox/withdrawal/run_epoch.h"
#include "outbox/fence.h"
#include "outbox/receipt_options.h"
#include "outbox/receipt_store.h"
#include "schema/meta_keys.h"

#define OF_LANE " WHERE dest = ?1 AND lane = ?2"
/* A delivery counts as recent if the clock was not set. */
#define IS_RECENT " AND (at_ms >= ?3 OR at_ms < ?4)"

/* The time beyond receipt_s in which an earned window can have filled.  It has a wide
 * margin, because a delivery is recorded only with the next save of the cursor. */
enum { EARNED_S = 10 * RECEIPT_LATE_S };

/* The stored limits on unconfirmed rows. */
struct windows {
    int64_t first, full, receipt_s;
};

/* A save of a lane's cursor.  All zeros means that there is none. */
struct ack {
    int64_t upto, at_ms;
};

static int read_windows(const struct dest *d, struct windows *out)
{
    return SQL_FIND(d->db,
        "SELECT ifnull(json_extract(value, '$.first_window'),"
        " json_extract(value, '$.receipt_window')),"
        " json_extract(value, '$.receipt_window'),"
        " json_extract(value, '$.receipt_s')"
        " FROM outbox_meta WHERE key = '" META_RECEIPTS "' || ?1",
        SQL_TEXT(d->name), SQL_TO(&out->first), SQL_TO(&out->full),
        SQL_TO(&out->receipt_s));
}

/* Finds the last save up to which all of the lane was delivered before since_ms. */
static int find_ack(
    const struct dest *d, int lane, int64_t since_ms, struct ack *out)
{
    return SQL_GET(d->db,
        "SELECT max(upto), at_ms FROM outbox_acks" OF_LANE " AND upto < ("
        " SELECT ifnull(min(upto), 1 << 62) FROM ("
        "  SELECT upto FROM outbox_acks" OF_LANE IS_RECENT " UNION ALL"
        "  SELECT seq FROM outbox_late" OF_LANE IS_RECENT "))",
        SQL_TEXT(d->name), SQL_INT(lane), SQL_INT(since_ms),
        SQL_INT(POSTBAG_CLOCK_IS_SET_MS), SQL_TO(&out->upto),
        SQL_TO(&out->at_ms));
}

/* Finds the lane's row that is `rows` before `from`, or else leaves *seq unchanged. */
static int go_back(const struct dest *d, int lane, const struct ack *from,
    int64_t rows, int64_t *seq)
{
    /* The literal "priority > 0" selects the index of urgent rows. */
    return SQL_FIND(d->db,
        "SELECT seq FROM outbox WHERE ?1 = 0 AND priority = 0 AND seq <= ?2"
        " UNION ALL SELECT seq FROM outbox WHERE priority > 0"
        " AND priority = ?1 AND seq <= ?2 ORDER BY 1 DESC LIMIT 1 OFFSET ?3",
        SQL_INT(lane), SQL_INT(from->upto), SQL_INT(rows), SQL_TO(seq));
}

/* Finds the seq up to which the lane stays confirmed, which is 0 if no row does.
 *
 * We know only when the broker accepted a row.  A window of rows may still have been on
 * their way to the back end at since_ms, for example if its workers were stopped for the
 * backup.  So the result goes that much further back.  Beyond the first window, only the
 * rows count that were delivered shortly before the last one. */
static int find_start(
    const struct dest *d, int lane, int64_t since_ms, int64_t *upto)
{
    struct windows w = {0};
    struct ack last = {0};
    struct ack earlier = {0};
    int64_t before_first = 0;
    int64_t before_full = 0;
    int err = read_windows(d, &w);

    if (err >= 0)
        err = find_ack(d, lane, since_ms, &last);
    if (err >= 0)
        err = find_ack(d, lane,
            last.at_ms - 1000 * (EARNED_S + (int64_t)(uint32_t)w.receipt_s),
            &earlier);
    if (err >= 0)
        err = go_back(d, lane, &last, w.first, &before_first);
    if (err >= 0)
        err = go_back(d, lane, &last, w.full, &before_full);
    *upto = greater(before_full, lesser(before_first, earlier.upto));
    return err;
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
