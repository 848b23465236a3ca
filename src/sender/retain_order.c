/* SPDX-License-Identifier: MIT */
#include "sender/retain_order.h"

#include "base/lesser.h"
#include "db/db.h"
#include "outbox/lease.h"
#include "outbox/outbox_store.h"
#include "schema/on_demand_sql.h"
#include "sender/context.h"

/* At most this many rows of the log are searched for an older retained value.
 * If there are more rows, such a value is assumed to exist. */
enum { SEARCH_ROWS = 256 };

#define TOPIC \
    "(SELECT topic FROM outbox WHERE seq = ?2 UNION ALL" \
    " SELECT topic FROM outbox_held WHERE dest = ?1 AND seq = ?2)"
#define OLDER " AND seq < ?2 AND retain AND topic = " TOPIC

/* Returns `err` if it is temporary, and OK for any other result.  Permanent errors
 * are ignored so that sending goes on even if the table outbox_overtaken is damaged
 * or missing. */
static int transient_error(int err)
{
    return err == POSTBAG_EBUSY || err == POSTBAG_EIO || err == POSTBAG_ENOMEM
               ? err
               : POSTBAG_OK;
}

int postbag__retain_load(struct cursor *c)
{
    int found = SQL_FIND(c->ctx->db,
        "SELECT 1 FROM sqlite_schema WHERE name = 'outbox_overtaken'");

    c->overtaken_to = 0;
    if (found == 1)
        found = SQL_FIND(c->ctx->db,
            "SELECT max(seq) FROM outbox_overtaken WHERE dest = ?1",
            SQL_TEXT(c->ctx->config->dest), SQL_TO(&c->overtaken_to));
    return transient_error(found);
}

int postbag__retain_check(const struct cursor *c, struct row *row, int is_retry)
{
    int found = 0;

    if (row->seq < c->overtaken_to)
        found = SQL_FIND(c->ctx->db,
            "SELECT 1 FROM outbox_overtaken"
            " WHERE dest = ?1 AND topic = ?2 AND seq > ?3",
            SQL_TEXT(c->ctx->config->dest), SQL_TEXT(row->topic),
            SQL_INT(row->seq));
    if (found == 1)
        row->retain = 0;
    if (transient_error(found) != POSTBAG_OK)
        return found;
    return postbag__outbox_clear_stale_retain(&c->ctx->dest, row, is_retry);
}

int postbag__retain_must_wait(const struct window *w, const struct row *row)
{
    for (uint32_t i = 0; row->retain && i < w->size; i++) {
        const struct slot *s = &w->slots[i];

        if (s->used && s->is_retained && s->seq > row->seq &&
            s->topic == postbag__outbox_hash(row->topic))
            return 1;
    }
    return 0;
}

static int mark_log(
    struct sender_context *ctx, struct lane *l, const struct slot *slot)
{
    struct stmt s;
    int found =
        SQL_SELECT(ctx->db, &s, "SELECT seq FROM outbox WHERE seq >= ?3" OLDER,
            SQL_TEXT(ctx->config->dest), SQL_INT(slot->seq),
            SQL_INT(postbag__lane_at(l, 0)->seq));

    for (; found == 1; found = postbag__row(&s)) {
        struct entry *e = postbag__lane_find(l, postbag__col_i64(&s, 0));

        if (e != NULL)
            e->is_outdated = 1;
    }
    postbag__finish(&s);
    return found;
}

/* Clears RETAIN on the held rows that are older than row `seq` and have the same
 * topic.  The index for this update is created only when it is first needed, so
 * databases without held retained rows do not have to maintain it. */
static int clear_held(struct sender_context *ctx, int64_t seq, int needs_index)
{
    int err = postbag__lease_begin(ctx->lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    if (needs_index)
        err = postbag__exec(ctx->db, CREATE_OUTBOX_HELD_RETAINED);
    if (err == POSTBAG_OK)
        err = SQL_RUN(ctx->db,
            "UPDATE outbox_held SET retain = 0 WHERE dest = ?1" OLDER,
            SQL_TEXT(ctx->config->dest), SQL_INT(seq));
    if (err == POSTBAG_OK && needs_index)
        err = postbag__db_check_room(ctx->db, ctx->port, 0);
    return postbag__lease_end(ctx->lease, err);
}

/* ---- rows of other lanes ---- */

/* Returns the seq up to which the lane has finished with its log rows.  If
 * even_after_crash is set, a row that would be sent again after a crash counts as
 * unfinished. */
static int64_t settled_to(struct lane *l, int even_after_crash)
{
    if (even_after_crash && l->gain.rows != 0)
        return l->saved;
    return l->count > 0 ? postbag__lane_at(l, 0)->seq - 1 : l->acked;
}

/* Call when the broker has accepted the retained row in `slot`.  Returns 1 if
 * another lane may still send an older retained row of the same topic, 0 if not, or
 * an error. */
static int may_have_overtaken(struct cursor *c, const struct slot *slot)
{
    int64_t from = slot->seq;

    /* The row in `slot` has just given the broker a new retained value.  An older
     * value in another lane could still replace it.  So search the other lanes,
     * starting at their first unsettled row.
     *
     * If `slot` is a held row, start further back, at those lanes' saved cursors.
     * After a crash, each lane resends its log rows from its saved cursor, so an old
     * value can reach the broker again.  If the new value is in the log, it is
     * resent too, which repairs the damage.  But a held row is not resent. */
    for (int i = 0; i < POSTBAG__LANES; i++)
        if (i != slot->lane)
            from = lesser(from, settled_to(&c->lanes[i], slot->is_held));
    if (from >= slot->seq - 1)
        return 0;
    if (slot->seq - from > SEARCH_ROWS)
        return 1;
    return SQL_FIND(c->ctx->db,
        "SELECT 1 FROM outbox WHERE seq > ?3 AND priority <> ?4" OLDER,
        SQL_TEXT(c->ctx->config->dest), SQL_INT(slot->seq), SQL_INT(from),
        SQL_INT(slot->lane));
}

/* Returns 1 if the records in outbox_overtaken may be deleted.  That is so if all
 * saved cursors have passed the recorded seqs, and outbox_held is empty.  The
 * second condition is needed because an overtaken row may have moved from the log
 * to outbox_held. */
static int are_records_obsolete(const struct held_queue *held)
{
    struct cursor *c = held->cursor;

    for (int i = 0; i < POSTBAG__LANES; i++)
        if (settled_to(&c->lanes[i], 1) < c->overtaken_to)
            return 0;
    return held->stats.live + held->stats.dead == 0;
}

static int write_record(const struct held_queue *held, int64_t seq)
{
    struct db *db = held->ctx->db;
    const char *dest = held->ctx->config->dest;
    int err = postbag__exec(db, CREATE_OUTBOX_OVERTAKEN);

    if (err == POSTBAG_OK && are_records_obsolete(held))
        err = SQL_RUN(
            db, "DELETE FROM outbox_overtaken WHERE dest = ?1", SQL_TEXT(dest));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(db,
        "INSERT INTO outbox_overtaken SELECT ?1, topic, ?2 FROM " TOPIC
        " WHERE true LIMIT 1"
        " ON CONFLICT DO UPDATE SET seq = max(seq, excluded.seq)",
        SQL_TEXT(dest), SQL_INT(seq));
}

/* Records in outbox_overtaken that this retained row may have overtaken an older
 * one.  If the disk is full, the record is skipped and the result is OK.  Returning
 * the error would keep the disk full: the row could not be settled, and only
 * settled rows can be purged. */
static int note_overtaking(
    const struct held_queue *held, const struct slot *slot)
{
    struct cursor *c = held->cursor;
    int needs_record = may_have_overtaken(c, slot);
    int err;

    if (needs_record != 1)
        return needs_record;
    err = postbag__lease_begin(c->ctx->lease, DB_NORMAL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(c->ctx->lease, write_record(held, slot->seq));
    if (err == POSTBAG_OK)
        c->overtaken_to = greater(c->overtaken_to, slot->seq);
    return err == POSTBAG_EFENCED ? err : transient_error(err);
}

int postbag__retain_supersede(
    const struct held_queue *held, struct lane *l, const struct slot *slot)
{
    int64_t rows = held->stats.live + held->stats.dead;
    int err = note_overtaking(held, slot);

    if (err == POSTBAG_OK && l->count > 0 &&
        postbag__lane_at(l, 0)->seq < slot->seq)
        err = mark_log(held->ctx, l, slot);
    if (err != POSTBAG_OK || rows == 0)
        return err;
    err = clear_held(held->ctx, slot->seq, rows > HELD_FEW);
    return err == POSTBAG_ENOSPC ? clear_held(held->ctx, slot->seq, 0) : err;
}
