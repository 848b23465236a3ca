/* SPDX-License-Identifier: MIT */
#include "engine/repair.h"

#include "base/lesser.h"
#include "db/db.h"
#include "db/write_turn.h"
#include "outbox/ledger.h"
#include "schema/meta_keys.h"
#include "schema/schema.h"

enum { BUSY_US = 100 * 1000 };

static void count_change(struct repair *r, int64_t now_us)
{
    (void)postbag__meter_count(&r->ctx->shared->meter.database_changes, now_us);
}

static void log_discarded(struct repair *r, int64_t count)
{
    postbag__log(r->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "%lld messages were deleted or skipped before they were sent, by"
        " another program or a lost write: see postbag lost ls",
        (long long)count);
}

/* ---- reloading ---- */

static void log_change(struct repair *r, int64_t now_us)
{
    static const char *const what[] = {
        [ANCHOR_CURSORS] = "its cursors differ from the relay's",
        [ANCHOR_LOG] = "its log has lost rows that the relay saw",
        [ANCHOR_STREAM] = "it has another stream id",
    };

    if (r->is_reload_logged)
        return;
    r->is_reload_logged = 1;
    count_change(r, now_us);
    postbag__log(r->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "the database was restored or changed under the relay (%s):"
        " continuing from its current state",
        what[r->ctx->lease->anchor.change]);
}

/*
 * Clears the lease's owner in a database that was restored or edited.  The
 * relay is about to acquire the lease again.  If an owner were still stored, the
 * relay would conclude that this owner had crashed.
 *
 * The owner is cleared in two cases:
 * - The owner is this relay.
 * - The lease was taken under another boot id, for example on another device.
 */
static int free_lease(const struct lease *l)
{
    return SQL_RUN(l->db,
        "UPDATE outbox_dest SET owner = NULL"
        " WHERE name = ?1 AND (owner = ?2 OR boot IS NOT ?3)",
        SQL_TEXT(l->dest), SQL_BLOB(l->owner, sizeof(l->owner)),
        SQL_BLOB(l->boot, sizeof(l->boot)));
}

static int fix_tables(struct repair *r)
{
    struct ledger_fix fix = {.reason = "discarded",
        .wall_ms = r->ctx->port->wall_ms(r->ctx->port->ctx)};
    int err = postbag__begin(r->ctx->db, DB_NORMAL);

    if (err == POSTBAG_OK)
        err = postbag__ledger_fix(r->ctx->db, r->ctx->config->dest, &fix);
    if (err == POSTBAG_OK)
        err = free_lease(r->ctx->lease);
    err = postbag__db_end(r->ctx->db, err);
    if (err == POSTBAG_OK && fix.lost > 0)
        log_discarded(r, fix.lost);
    return err;
}

/* Prepares a database that was restored or edited while the relay ran.  This
 * repeats the setup that is done when the engine opens. */
static int adopt_database(struct repair *r)
{
    struct anchor *anchor = &r->ctx->lease->anchor;
    int err = postbag__schema_ensure(r->ctx->db, r->ctx->config->max_payload);

    if (err == POSTBAG_OK && anchor->change >= ANCHOR_LOG)
        err =
            postbag__witness_recheck(r->witness, anchor->change == ANCHOR_LOG);
    if (err != POSTBAG_OK)
        return err;
    /* The call above has replaced the stream id, if that was needed.  If anything
     * below fails, this function runs again, and must not replace the stream id a
     * second time.  So lower anchor->change to ANCHOR_CURSORS, a level at which the
     * stream id is kept. */
    postbag__anchor_set_change(anchor, ANCHOR_CURSORS);
    err = postbag__settings_restore(r->settings);
    return err == POSTBAG_OK ? fix_tables(r) : err;
}

int postbag__repair_reload(struct repair *r, int64_t now_us)
{
    int err;

    log_change(r, now_us);
    postbag__sender_abandon(r->sender);
    err = postbag__turn_take(r->ctx->db, r->ctx->shared, TURN_GATE_MS, 0);
    if (err != POSTBAG_OK)
        return err;
    err = adopt_database(r);
    postbag__turn_release(r->ctx->db, r->ctx->shared);
    if (err != POSTBAG_OK)
        return err;
    postbag__housekeeper_rewind(r->housekeeper);
    postbag__anchor_reset(&r->ctx->lease->anchor);
    postbag__lease_freed(r->ctx->lease);
    postbag__held_queue_invalidate(&r->sender->held);
    r->is_reload_logged = 0;
    return POSTBAG_OK;
}

/* ---- damage, and missing rows ---- */

int postbag__repair_read_damage(struct repair *r)
{
    int64_t count = 0;
    int err = postbag__db_meta(r->ctx->db, META_DAMAGE_FOUND, &count);

    if (err == POSTBAG_OK)
        r->ctx->shared->meter.database_damage.count = (unsigned)count;
    return err;
}

/* Returns 1 if the ledger contradicts the lanes: the ledger counts some messages as
 * not settled, but no lane has anything left to send or save. */
static int is_unbalanced(const struct lease *lease)
{
    const struct anchor *anchor = &lease->anchor;

    if (anchor->lanes == NULL || anchor->settled == anchor->newest ||
        anchor->epoch != lease->epoch)
        return 0;
    for (int i = 0; i < POSTBAG__LANES; i++) {
        const struct lane *l = &anchor->lanes[i];

        if (l->count > 0 || l->gain.rows != 0 || l->scanned < anchor->newest)
            return 0;
    }
    return 1;
}

/*
 * Looks for outbox rows that have vanished.  Each seq that the lanes have scanned
 * should belong to a settled or a waiting message.  For example, the lanes have
 * scanned up to seq 10, but only 9 messages are settled and none waits.  One
 * message is missing, so the function sets r->has_gap.
 *
 * That can be a false alarm, because the number of settled messages comes from
 * our copy of the ledger.  If another connection drops rows, our copy does not
 * count them until we next save the cursors.  So the function returns 1 only if a
 * message is still missing after both of these have happened:
 * - Every lane's cursor has risen above the number of settled messages, 9 in the
 *   example.
 * - At least one cursor has been saved with such a value.
 */
static int check_for_gap(struct repair *r)
{
    const struct anchor *anchor = &r->ctx->lease->anchor;
    int64_t settled = anchor->settled;
    int64_t waiting = 0;
    int is_passed = 1;
    int is_saved = 0;

    if (anchor->is_partial)
        return 0;
    r->has_gap = anchor->lanes != NULL && anchor->epoch == r->ctx->lease->epoch;
    for (int i = 0; i < POSTBAG__LANES && r->has_gap; i++) {
        settled += anchor->lanes[i].gain.rows;
        waiting += anchor->lanes[i].count;
    }
    for (int i = 0; i < POSTBAG__LANES && r->has_gap; i++) {
        const struct lane *l = &anchor->lanes[i];

        r->has_gap = l->scanned > settled + waiting;
        is_passed &= l->acked > settled;
        is_saved |= l->saved > settled;
    }
    return r->has_gap && is_passed && is_saved;
}

int postbag__repair_suspects_damage(const struct repair *r)
{
    return (r->has_gap || r->recovery.is_unbalanced) && !r->has_check_failed;
}

static void after_rebuild(struct repair *r, const struct recovered *done)
{
    postbag__log(r->ctx->log, POSTBAG_LOG_ERROR, POSTBAG_ECORRUPT,
        "the outbox was damaged and is rebuilt from its readable rows: %lld%s"
        " messages are lost, see postbag lost ls; run postbag doctor, and copy"
        " the database files before postbag vacuum destroys the old pages",
        (long long)done->lost, done->is_end_lost ? " or more" : "");
    postbag__storage_note_rebuild(r->storage);
    if (!done->is_end_lost)
        return;
    /* The newest rows are lost, so new messages will reuse their seqs.  The lost
     * rows may already have been sent under those seqs, and the back end must not
     * confuse them with the new messages.  So the database needs a new stream id.
     * Raising anchor.change to ANCHOR_LOG forces one. */
    if (r->ctx->lease->anchor.change < ANCHOR_LOG)
        postbag__anchor_set_change(&r->ctx->lease->anchor, ANCHOR_LOG);
    r->is_reload_logged = 1;
}

void postbag__repair_count_restore(struct repair *r, int64_t now_us)
{
    if (postbag__witness_take_loss(r->witness))
        count_change(r, now_us);
}

int postbag__repair_step(struct repair *r, int64_t now_us)
{
    struct recovery *check = &r->recovery;
    struct recovered done;
    int64_t newest = r->ctx->lease->anchor.newest;
    int err = POSTBAG_OK;

    postbag__repair_count_restore(r, now_us);
    postbag__recovery_note(check,
        postbag__sender_status(r->sender).has_dropped_damaged,
        check_for_gap(r) || is_unbalanced(r->ctx->lease), now_us);
    if (check->due_us == 0 || now_us < check->due_us)
        return POSTBAG_OK;
    /* Save the cursors first, or the repair would count delivered messages as
     * lost.  The damage may make this save fail, and the repair then runs
     * anyway. */
    if (r->ctx->lease->is_owner)
        err = postbag__sender_save(r->sender, now_us, 1);
    if (err == POSTBAG_EBUSY) {
        check->due_us = now_us + BUSY_US;
        return err;
    }
    newest = greater(newest, r->witness->noted);
    err =
        postbag__recovery_run(check, r->ctx->db, r->ctx->shared, newest, &done);
    r->has_check_failed = err != POSTBAG_OK && err != POSTBAG_EBUSY;
    if (err == POSTBAG_ENOSPC)
        postbag__housekeeper_note_full(r->housekeeper, now_us);
    if (err != POSTBAG_OK)
        return err;
    if (done.tables > 0) {
        after_rebuild(r, &done);
    } else if (done.lost > 0) {
        count_change(r, now_us);
        log_discarded(r, done.lost);
    }
    postbag__sender_refresh_after_commit(r->sender);
    /* The ledger is correct after postbag__recovery_run.  So if the ledger counts
     * unsettled messages but the lanes have nothing to send, the lanes have missed
     * rows.  Setting anchor.change to ANCHOR_CURSORS makes the relay reload its
     * lanes from the database. */
    if (r->ctx->lease->anchor.change == ANCHOR_SAME &&
        is_unbalanced(r->ctx->lease))
        postbag__anchor_set_change(&r->ctx->lease->anchor, ANCHOR_CURSORS);
    return postbag__repair_read_damage(r);
}

void postbag__repair_schedule(struct repair *r, int64_t now_us)
{
    postbag__recovery_suspect(&r->recovery, now_us);
}

int64_t postbag__repair_deadline(const struct repair *r)
{
    return r->recovery.due_us != 0 ? r->recovery.due_us : INT64_MAX;
}
