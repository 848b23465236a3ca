/* SPDX-License-Identifier: MIT */
/* Saves how far each lane is confirmed, and decides when to do so. */
#include "base/lesser.h"
#include "outbox/lease.h"
#include "sender/receipts/parts.h"
#include "sender/receipts/receipts.h"

enum {
    /* The longest wait before a `confirmed` cursor that has advanced is saved.
     * Normally an answer from the back end causes the save.  This timer covers an
     * advance without an answer, for example past rows that need no receipt. */
    SAVE_US = 5 * 1000 * 1000,
    SPARSE_ROWS = 16
};

/* Returns the seq up to which r->list is complete for this lane.  The lane may have
 * later unconfirmed rows that are not in r->list yet. */
static int64_t reach(const struct receipts *r, int lane)
{
    return has_unread(r, lane) ? r->lanes[lane].read
                               : r->cursor->lanes[lane].saved;
}

static int64_t new_confirmed(const struct receipts *r, int lane)
{
    return lesser(reach(r, lane), r->list.lanes[lane].oldest - 1);
}

/* Returns 1 if this unconfirmed row must be copied to outbox_owed, so that it
 * does not hold up the purge of the log.
 *
 * The purge stops at an unconfirmed row that has no such copy.  All later rows
 * then stay in the log, even those that are not needed, such as expired ones.
 * The row is copied once these unneeded rows clearly outnumber the unconfirmed
 * ones. */
static int must_leave_log(const struct receipts *r, const struct receipt *row)
{
    const struct lane_receipts *sums = &r->list.lanes[row->lane];
    int64_t end = reach(r, row->lane);

    return !row->is_owed && row->seq <= end &&
           end - sums->oldest >= 2 * (int64_t)sums->in_log + SPARSE_ROWS;
}

static int has_savable_attempt(
    const struct receipts *r, const struct receipt *row)
{
    return row->has_unsaved_attempt && row->seq <= reach(r, row->lane);
}

static int must_copy(const struct receipts *r, const struct receipt *row)
{
    return must_leave_log(r, row) || has_savable_attempt(r, row);
}

/* Returns 1 if the loss of this expired, replaced or damaged row may be recorded
 * now.  The saved cursor must have passed the row first.  Otherwise, after a
 * crash, the relay would find the row in the log again, and count its loss a
 * second time. */
static int may_record(const struct receipts *r, const struct receipt *row)
{
    return row->state > RECEIPT_DONE &&
           row->seq <= r->cursor->lanes[row->lane].saved;
}

/* Makes a copy in outbox_owed of each unconfirmed row that holds up the purge or its key.
 * Stops after about RECEIPT_COPY_BYTES.  Sets *last to the seq of the last copied
 * row. */
static int copy_rows(const struct receipts *r, int64_t *last)
{
    int64_t copied = 0;

    for (size_t i = 0; i < r->list.count && copied < RECEIPT_COPY_BYTES; i++) {
        const struct receipt *row = &r->list.rows[i];
        int bytes;

        if (may_record(r, row) || row->state == RECEIPT_DONE ||
            !must_copy(r, row))
            continue;
        bytes = postbag__receipt_owe(&r->ctx->dest, row->seq);
        int err = bytes >= 0 && row->has_unsaved_attempt
                      ? postbag__receipt_count_attempt(&r->ctx->dest, row->seq)
                      : bytes;

        if (err < 0)
            return err;
        copied += bytes;
        *last = row->seq;
    }
    return POSTBAG_OK;
}

/* Records the rows that were dropped or confirmed.  If an unconfirmed row holds up
 * the purge, copies it to outbox_owed.  Then saves how far each lane is
 * confirmed. */
static int write_all(const struct receipts *r, int64_t *last_copied)
{
    static const char *const reasons[] = {[RECEIPT_EXPIRED] = "ttl",
        [RECEIPT_REPLACED] = "coalesced",
        [RECEIPT_DAMAGED] = "damaged"};
    struct sender_context *ctx = r->ctx;
    int64_t wall_ms = sender_wall_ms(ctx);
    int err = postbag__pace_save(r);

    for (size_t i = 0; i < r->list.count && err == POSTBAG_OK; i++) {
        const struct receipt *row = &r->list.rows[i];

        if (may_record(r, row))
            err = postbag__receipt_drop(
                &ctx->dest, row->seq, reasons[row->state], wall_ms);
        else if (row->state == RECEIPT_DONE)
            err = postbag__receipt_forget(&ctx->dest, row->seq);
    }
    if (err == POSTBAG_OK)
        err = copy_rows(r, last_copied);
    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        if (r->lanes[i].late != 0)
            err = postbag__receipt_note_late(
                &ctx->dest, i, r->lanes[i].late, wall_ms);
    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        if (new_confirmed(r, i) > r->lanes[i].confirmed)
            err = postbag__receipt_save(&r->ctx->dest, i, new_confirmed(r, i));
    return err;
}

static void note_saved(struct receipts *r, int64_t last_copied)
{
    for (int i = 0; i < POSTBAG__LANES; i++) {
        if (new_confirmed(r, i) > r->lanes[i].confirmed)
            r->lanes[i].confirmed = new_confirmed(r, i);
        r->lanes[i].late = 0;
    }
    for (size_t i = 0; i < r->list.count; i++) {
        struct receipt *row = &r->list.rows[i];

        if (may_record(r, row))
            row->state = RECEIPT_DONE;
        if (row->state == RECEIPT_DONE) {
            row->is_owed = 0;
        } else if (row->seq <= last_copied && must_copy(r, row)) {
            row->is_owed = 1;
            row->has_unsaved_attempt = 0;
        }
    }
    postbag__unconfirmed_update(&r->list);
}

/* Counts the rows of which a save would store something.  Others must wait until the lane's
 * cursor is saved, however many they are. */
static int64_t count_savable(const struct receipts *r)
{
    int64_t count = 0;

    for (size_t i = 0; r->list.unsaved > 0 && i < r->list.count; i++) {
        const struct receipt *row = &r->list.rows[i];

        count += row->state == RECEIPT_DONE || may_record(r, row) ||
                 has_savable_attempt(r, row);
    }
    return count;
}

/* Returns when to save the confirmations.  Each save writes an extra page.  So
 * the save is put off until the confirmed rows would fill receipt_window, or until
 * the consumer's answers pause.  Until then, the rows cannot be purged. */
static int64_t plan_save(const struct receipts *r, int64_t now_us)
{
    int64_t rows = count_savable(r);
    int64_t saved = INT64_MAX; /* the lowest seq that a save would raise */

    for (int i = 0; i < POSTBAG__LANES; i++) {
        int64_t oldest = r->list.lanes[i].oldest;
        size_t at = postbag__unconfirmed_seek(&r->list, oldest);

        if (at < r->list.count && must_leave_log(r, &r->list.rows[at]))
            return now_us;
        if (new_confirmed(r, i) - r->lanes[i].confirmed > rows)
            rows = new_confirmed(r, i) - r->lanes[i].confirmed;
        if (new_confirmed(r, i) > r->lanes[i].confirmed)
            saved = lesser(saved, r->lanes[i].confirmed);
    }
    if (rows > 0 && rows + r->unsaved_extra >= r->ctx->config->receipt_window)
        return now_us;
    if (rows == 0)
        return r->save_us > now_us ? r->save_us : INT64_MAX;
    /* A standby sees only the receipts that are saved. */
    if (r->is_save_shared && postbag__is_standby_draining(r, saved))
        return now_us;
    if (r->is_save_shared)
        return count_writes(r) == r->answer_writes ? r->save_us : now_us;
    return lesser(r->save_us, now_us + SAVE_US);
}

int postbag__receipts_save(struct receipts *r, int64_t now_us, int force)
{
    struct lease *lease = r->ctx->lease;
    int64_t last_copied = 0;
    int64_t at_us;
    int err;

    if (!r->is_on)
        return POSTBAG_OK;
    at_us = plan_save(r, now_us);
    if (at_us == INT64_MAX || (now_us < at_us && !force)) {
        r->save_us = at_us;
        r->is_save_shared &= at_us != INT64_MAX;
        return POSTBAG_OK;
    }
    /* A delivered held row reaches outbox_owed only with its removal, and its receipt
     * must find it there.  But on a full disk, this save is what frees space.  The copy
     * then stays until the next relay asks about it. */
    err = postbag__held_queue_save(r->held, now_us, 1);
    if (err == POSTBAG_OK || err == POSTBAG_ENOSPC)
        err = postbag__lease_begin(lease, DB_NORMAL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(lease, write_all(r, &last_copied));
    if (err != POSTBAG_OK)
        return err;
    note_saved(r, last_copied);
    r->unsaved_extra = 0;
    r->is_save_shared = 0;
    r->save_us = plan_save(r, now_us);
    return POSTBAG_OK;
}
