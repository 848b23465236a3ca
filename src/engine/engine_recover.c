/* SPDX-License-Identifier: MIT */
/* What the engine does when the database was changed under it (anchor.h) or is
 * damaged (recovery.h).  Engine thread. */
#include <string.h>

#include "base/error.h"
#include "engine/engine.h"
#include "outbox/ledger.h"
#include "schema/schema.h"

enum { GATE_MS = 50, BUSY_US = 100 * 1000 };

static void count_change(struct engine *e, int64_t now_us)
{
    (void)postbag__meter_count(&e->shared.meter.database_changes, now_us);
}

static void tell_discarded(struct engine *e, int64_t count)
{
    postbag__log(&e->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "%lld messages were deleted or skipped by another program before they"
        " were sent: see postbag lost ls",
        (long long)count);
}

/* ---- reloading ---- */

static void tell_change(struct engine *e, int64_t now_us)
{
    static const char *const what[] = {
        [ANCHOR_CURSORS] = "its cursors are not the relay's",
        [ANCHOR_LOG] = "its log has lost rows that the relay saw",
        [ANCHOR_STREAM] = "it has another stream id",
    };

    if (e->is_reload_told)
        return;
    e->is_reload_told = 1;
    count_change(e, now_us);
    postbag__log(&e->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "the database was restored or changed under the relay (%s):"
        " continuing from what it says now",
        what[e->lease.anchor.change]);
}

/* Gives back a lease of ours, and one that came with another device's
 * database, so that taking it again does not look like a crash. */
static int free_lease(struct engine *e)
{
    struct stmt s;
    int err = postbag__prepare(&e->db, &s,
        "UPDATE outbox_dest SET owner = NULL"
        " WHERE name = ?1 AND (owner = ?2 OR boot IS NOT ?3)");

    if (err != POSTBAG_OK)
        return err;
    postbag__bind_text(&s, 1, e->config->dest);
    postbag__bind_blob(&s, 2, e->lease.owner, sizeof(e->lease.owner));
    postbag__bind_blob(&s, 3, e->lease.boot, sizeof(e->lease.boot));
    err = postbag__run(&s);
    postbag__finalize(&s);
    return err;
}

static int fix_tables(struct engine *e)
{
    static const struct gaps unknown;
    struct ledger_fix fix = {.reason = "discarded",
        .gaps = &unknown,
        .wall_ms = e->port->wall_ms(e->port->ctx)};
    int err = postbag__begin(&e->db, DB_NORMAL);

    if (err == POSTBAG_OK)
        err = postbag__ledger_fix(&e->db, e->config->dest, &fix);
    if (err == POSTBAG_OK)
        err = free_lease(e);
    if (err == POSTBAG_OK)
        err = postbag__commit(&e->db);
    else
        postbag__rollback(&e->db);
    if (err == POSTBAG_OK && fix.lost > 0)
        tell_discarded(e, fix.lost);
    return err;
}

/* What opening the engine would have written to this database. */
static int adopt_database(struct engine *e)
{
    struct anchor *anchor = &e->lease.anchor;
    int err = postbag__schema_ensure(&e->db, e->config->max_payload);

    if (err == POSTBAG_OK && anchor->change >= ANCHOR_LOG)
        err =
            postbag__witness_recheck(&e->witness, anchor->change == ANCHOR_LOG);
    if (err != POSTBAG_OK)
        return err;
    anchor->change = ANCHOR_CURSORS; /* a retry needs no further stream id */
    if (e->config->profile[0] != '\0')
        err = postbag__engine_open_profile(e);
    if (err == POSTBAG_OK)
        err = postbag__engine_open_limits(e);
    return err == POSTBAG_OK ? fix_tables(e) : err;
}

/* Both purges remember how far they have come. */
static void rewind_purges(struct housekeeper *h, int64_t now_us)
{
    memset(h->purge.from, 0, sizeof(h->purge.from));
    memset(&h->inbox.sweep, 0, sizeof(h->inbox.sweep));
    h->counted = -1;
    h->purge_us = now_us;
}

int postbag__engine_reload(struct engine *e, int64_t now_us)
{
    int err;

    tell_change(e, now_us);
    postbag__sender_abandon(&e->sender);
    err = postbag__gate_enter(&e->shared, GATE_MS);
    if (err != POSTBAG_OK)
        return err;
    err = adopt_database(e);
    postbag__gate_leave(&e->shared);
    if (err != POSTBAG_OK)
        return err;
    rewind_purges(&e->housekeeper, now_us);
    postbag__anchor_reset(&e->lease.anchor);
    postbag__lease_freed(&e->lease);
    postbag__sender_invalidate(&e->sender);
    e->is_reload_told = 0;
    return POSTBAG_OK;
}

/* ---- damage, and missing rows ---- */

int postbag__engine_read_damage(struct engine *e)
{
    int64_t count = 0;
    int err = postbag__damage_count(&e->db, &count);

    if (err == POSTBAG_OK)
        e->shared.meter.database_damage.count = (unsigned)count;
    return err;
}

/* Nothing is left to send or to save, and yet not all that was put is settled.
 */
static int is_unbalanced(const struct engine *e)
{
    const struct anchor *anchor = &e->lease.anchor;

    if (anchor->lanes == NULL || anchor->settled == anchor->newest ||
        anchor->epoch != e->lease.epoch)
        return 0;
    for (int i = 0; i < POSTBAG__LANES; i++) {
        const struct lane *l = &anchor->lanes[i];

        if (l->count > 0 || l->gain.rows != 0 || l->scanned < anchor->newest)
            return 0;
    }
    return 1;
}

static void after_rebuild(struct engine *e, const struct recovered *done)
{
    postbag__log(&e->log, POSTBAG_LOG_ERROR, POSTBAG_ECORRUPT,
        "the outbox was damaged and is rebuilt from its readable rows: %lld%s"
        " messages are lost, see postbag lost ls; run postbag doctor",
        (long long)done->lost, done->is_end_lost ? " or more" : "");
    e->damage_us = 0;
    if (!done->is_end_lost)
        return;
    /* the lost rows may have been sent: their numbers need another stream */
    if (e->lease.anchor.change < ANCHOR_LOG)
        e->lease.anchor.change = ANCHOR_LOG;
    e->is_reload_told = 1;
}

int postbag__engine_recover(struct engine *e, int64_t now_us)
{
    struct recovery *r = &e->recovery;
    struct recovered done;
    int err = POSTBAG_OK;

    r->has_dropped |= postbag__sender_status(&e->sender).has_dropped_damaged;
    r->is_unbalanced |= is_unbalanced(e);
    if (r->has_dropped || r->is_unbalanced)
        postbag__recovery_suspect(r, now_us);
    if (r->due_us == 0 || now_us < r->due_us)
        return POSTBAG_OK;
    /* What is delivered should not count as lost, but the damage itself may
       prevent this save. */
    if (e->lease.is_owner)
        err = postbag__sender_save(&e->sender, now_us, 1);
    if (err == POSTBAG_EBUSY) {
        r->due_us = now_us + BUSY_US;
        return err;
    }
    err = postbag__recovery_run(
        r, &e->db, &e->shared, e->lease.anchor.newest, &done);
    if (err == POSTBAG_ENOSPC)
        postbag__housekeeper_note_full(&e->housekeeper);
    if (err != POSTBAG_OK)
        return err;
    if (done.tables > 0) {
        after_rebuild(e, &done);
    } else if (done.lost > 0) {
        count_change(e, now_us);
        tell_discarded(e, done.lost);
    }
    postbag__sender_refresh_after_commit(&e->sender);
    /* the counters are right now, so the lanes have overlooked rows */
    if (e->lease.anchor.change == ANCHOR_SAME && is_unbalanced(e))
        e->lease.anchor.change = ANCHOR_CURSORS;
    return postbag__engine_read_damage(e);
}
