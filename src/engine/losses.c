/* SPDX-License-Identifier: MIT */
#include "engine/losses.h"

#include <string.h>

#include "db/write_turn.h"

enum { READ_S = 5, MAX_PAUSE_S = 64, MIN_AGE_S = 60, MAX_AGE_S = 3600 };

static const struct meter_problem *meter_of(const struct losses *l, int kind)
{
    return postbag__meter_problem(&l->ctx->shared->meter,
        (enum postbag_problem_id)postbag__loss_ids[kind]);
}

/* Sets *total to the all-time total for this kind of loss: the total in the
 * database, plus the losses that are not saved yet.  For example, if this run has
 * had 5 losses and has saved 3 of them, 2 are added.
 *
 * Returns the number of losses in this run, 5 in the example.  After a save, the
 * caller copies that number to l->saved[kind], so that no loss is added twice. */
static uint32_t add_unsaved(
    const struct losses *l, int kind, struct postbag_problem *total)
{
    const struct meter_problem *p = meter_of(l, kind);
    uint32_t count = p->count;

    *total = l->stored[kind];
    if (count != l->saved[kind]) {
        total->count += count - l->saved[kind];
        total->last_s = p->last_s;
    }
    return count;
}

void postbag__losses_stats(const struct losses *l, struct postbag_stats *out)
{
    postbag__meter_read(&l->ctx->shared->meter, out);
    for (int i = 0; i < LOSS_TOTALS; i++)
        (void)add_unsaved(l, i, stats_problem(out, postbag__loss_ids[i]));
}

/* Reads the loss totals from the database.  Each total has a count and the time of
 * its last loss.
 *
 * If a count is unchanged since the previous read, the time that is already in
 * memory is kept.  The newly read time is less reliable: it can depend on the wall
 * clock, which may have jumped. */
static int load(struct losses *l, const struct moment *now, uint32_t now_s)
{
    struct meter_problem *meter = &l->ctx->shared->meter.limit_drops;
    struct postbag_problem read[LOSS_TOTALS];
    struct postbag_problem *drops = &read[LOSS_limit_drops];
    const struct postbag_problem *was = &l->stored[LOSS_limit_drops];
    int err = postbag__losses_read(l->ctx->db, l->ctx->config->dest, now, read);

    l->read_s = now_s + READ_S;
    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; l->is_loaded && i < LOSS_TOTALS; i++)
        if (read[i].count == l->stored[i].count)
            read[i] = l->stored[i];
    if (l->is_loaded && drops->count > was->count) {
        drops->last_s = now_s;
        l->saved[LOSS_limit_drops] += drops->count - was->count;
        set_metric(&meter->last_s, now_s);
        set_metric(&meter->count, l->saved[LOSS_limit_drops]);
    }
    memcpy(l->stored, read, sizeof(read));
    l->is_loaded = l->is_current = 1;
    return POSTBAG_OK;
}

/* Adds the unsaved losses to the stored totals.  It reads the totals again under
 * the write lock, because a standby relay also adds to them. */
static void save(struct losses *l, const struct moment *now, uint32_t now_s)
{
    const struct engine_context *ctx = l->ctx;
    struct postbag_problem totals[LOSS_TOTALS];
    uint32_t counts[LOSS_TOTALS];
    int err = postbag__turn_begin(ctx->db, ctx->shared, DB_FULL, TURN_POLL_MS);

    if (now_s > l->save_s + MAX_PAUSE_S || l->pause_s == 0)
        l->pause_s = 1;
    else if (l->pause_s < MAX_PAUSE_S)
        l->pause_s *= 2;
    l->save_s = now_s + l->pause_s;
    if (err != POSTBAG_OK)
        return;
    err = load(l, now, now_s);
    for (int i = 0; i < LOSS_TOTALS; i++)
        counts[i] = add_unsaved(l, i, &totals[i]);
    if (err == POSTBAG_OK)
        err = postbag__losses_write(ctx->db, ctx->config->dest, now, totals);
    if (postbag__turn_end(ctx->db, ctx->shared, err) != POSTBAG_OK)
        return;
    memcpy(l->stored, totals, sizeof(totals));
    memcpy(l->saved, counts, sizeof(counts));
    /* Schedule the next save.  Each total is stored with the age of its last
     * loss, and the stored age falls behind as time passes.
     *
     * Wait as long as the system has been up (now_s), but at most MAX_AGE_S.  For
     * example, a save 10 minutes after boot is repeated 20 minutes after boot.
     * The stored age thus lags by at most half of the uptime if the power fails.
     *
     * There are two exceptions.  must_save skips this save if no loss is recent, and
     * delays it until the system has been up for MIN_AGE_S. */
    l->age_s = now_s + (now_s < MAX_AGE_S ? now_s : MAX_AGE_S);
}

/* Returns 1 if a save is due.  A save is needed after a new loss, and from time
 * to time to update the stored age of a recent loss.
 *
 * A loss raises an alarm until it is POSTBAG_LOSS_RECENT_S old.  If the updates
 * stopped at that moment, the stored age could stay just below that limit.
 * After a reboot, the loss could then look recent and raise its alarm again.
 * So the updates continue for a while after the alarm has ended. */
static int must_save(const struct losses *l, uint32_t now_s, int is_last)
{
    int is_age_due = l->ctx->lease->is_owner &&
                     (is_last || (now_s >= l->age_s && now_s >= MIN_AGE_S));

    for (int i = 0; i < LOSS_TOTALS; i++)
        if (meter_of(l, i)->count != l->saved[i] ||
            (is_age_due && is_recent(&l->stored[i], now_s,
                               POSTBAG_LOSS_RECENT_S + 2 * MAX_AGE_S)))
            return is_last || now_s >= l->save_s;
    return 0;
}

void postbag__losses_step(
    struct losses *l, int64_t now_us, int has_changed, int is_last)
{
    uint32_t now_s = (uint32_t)(now_us / 1000000);
    int is_save_due = must_save(l, now_s, is_last);
    struct moment now;

    if (has_changed)
        l->is_current = 0;
    if (!is_save_due && (l->is_current || now_s < l->read_s))
        return;
    /* Use whole seconds, so that rounding errors do not add up over many saves. */
    now = postbag__moment_at(
        l->ctx->port, l->ctx->lease->boot, now_s * INT64_C(1000000));
    if (is_save_due)
        save(l, &now, now_s);
    else
        (void)load(l, &now, now_s);
}
