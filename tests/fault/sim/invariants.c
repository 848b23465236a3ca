/* SPDX-License-Identifier: MIT */
/* The invariants that are checked after each step. See invariants.h. */
#include "invariants.h"

#include <inttypes.h>
#include <sqlite3.h>
#include <string.h>

#include "memdisk.h"
#include "postbag/admin.h"
#include "replies.h"
#include "world.h"

static int number_of(const struct world *w, const struct message *m)
{
    return (int)(m - w->model.messages);
}

static int is_settled(const struct world *w, const struct message *m)
{
    return m->seq > 0 && m->seq <= w->seen.lanes[m->lane].acked;
}

/* ---- transactions ---- */

void S1_no_row_that_nobody_put(
    struct world *w, int64_t seq, const struct message *m)
{
    if (m == NULL || !model_is_committed(w, m))
        violation(
            w, "S1_atomicity", "row %" PRId64 " belongs to no commit", seq);
    else if (m->seq != 0 && m->seq != seq && !m->is_reply)
        violation(w, "S1_atomicity",
            "m%d is there twice, seq %" PRId64 " and %" PRId64, number_of(w, m),
            m->seq, seq);
    else if (model_at(w, seq) != NULL && model_at(w, seq) != m)
        violation(w, "S1_atomicity", "seq %" PRId64 " was given twice", seq);
}

/* Records that a power cut undid a commit. None of its messages may have been
 * sent, or the broker would have a message that the device never stored. */
static void take_back(struct world *w, int txn)
{
    struct model *b = &w->model;

    count_event(w, UNDONE_BY_CUT);
    b->txns[txn].outcome = GONE;
    for (int i = 0; i < b->message_count; i++)
        if (b->messages[i].txn == txn && b->messages[i].published > 0)
            violation(w, "S2_durability",
                "m%d was sent, and the power cut took t%d back", i, txn);
}

static void judge(struct world *w, int txn)
{
    struct txn *t = &w->model.txns[txn];
    int was_cut = t->boot != w->boot;

    if (t->outcome == UNKNOWN && t->has_story_row) {
        t->outcome = COMMITTED;
        t->is_durable = 0;
    } else if (t->outcome == UNKNOWN) {
        if (was_cut || (t->ended < w->steps && w->seen.has_moved))
            t->outcome = GONE;
    } else if (t->outcome == COMMITTED && !t->has_story_row) {
        if (was_cut && !t->is_durable)
            take_back(w, txn);
        else
            violation(
                w, "S2_durability", "t%d was committed, and is gone", txn);
    } else if (t->outcome != COMMITTED && t->has_story_row) {
        violation(
            w, "S1_atomicity", "t%d was not committed, and is there", txn);
    }
}

void S1_S2_transactions(struct world *w)
{
    for (int i = w->seen.first_txn_to_check; i < w->model.txn_count; i++)
        judge(w, i);
}

/* Checks that each committed message has appeared in the outbox. Messages that may
 * be dropped are exempt, because a trigger can delete such a row before the
 * simulation has seen it. */
void S1_atomicity(struct world *w)
{
    for (int i = 0; i < w->model.message_count; i++) {
        const struct message *m = &w->model.messages[i];

        if (model_is_committed(w, m) && m->seq == 0 && !model_may_drop(w, m))
            violation(w, "S1_atomicity",
                "t%d is committed, its m%d is not there", m->txn, i);
    }
}

void check_found(struct world *w, int txn, int is_stored)
{
    enum outcome outcome = w->model.txns[txn].outcome;

    if ((outcome == COMMITTED && !is_stored) || (outcome == GONE && is_stored))
        violation(w, "S2_durability",
            "postbag_find says %d of t%d, which is %s", is_stored, txn,
            outcome == GONE ? "not there" : "there");
}

/* ---- the outcomes of messages ---- */

void S3_no_false_mark(struct world *w)
{
    int64_t delivered = 0;
    int64_t acked = 0;

    for (int i = 0; i < LANES; i++)
        delivered += w->seen.lanes[i].delivered - w->seen.lanes[i].replayed;
    for (int i = 0; i < w->model.message_count; i++)
        acked += w->model.messages[i].is_reply ? w->model.messages[i].acked
                                               : w->model.messages[i].acked > 0;
    if (delivered > acked)
        violation(w, "S3_no_false_mark",
            "%" PRId64 " count as delivered, PUBACKs came for %" PRId64,
            delivered, acked);
}

/* A settled message that is neither delivered nor held must have been dropped
 * for a valid reason, and be counted in outbox_lost. */
void S4_no_loss(struct world *w)
{
    int64_t missing = 0;

    for (int i = 0; i < w->model.message_count; i++) {
        const struct message *m = &w->model.messages[i];

        if (!model_is_committed(w, m) || m->acked > 0 || m->state != 0)
            continue;
        if (!is_settled(w, m) && (m->is_stored || m->seq == 0))
            continue;
        missing++;
        if (!model_may_drop(w, m) && !m->was_dead)
            violation(
                w, "S4_no_loss", "m%d seq %" PRId64 " is lost", i, m->seq);
    }
    if (missing > w->seen.lost)
        violation(w, "S4_no_loss",
            "%" PRId64 " are missing, only %" PRId64 " count as dropped",
            missing, w->seen.lost);
}

void R1_consumer_has_all(struct world *w)
{
    for (int i = 0; w->p.loses != 0 && i < w->model.message_count; i++) {
        const struct message *m = &w->model.messages[i];
        /* A message that got a PUBACK may be missing only if it was discarded,
         * or may have expired or been coalesced. The option `overflow =
         * drop_oldest` cannot explain the loss, because it drops only unsent
         * messages. */
        int is_excused = m->acked == 0 || m->is_discarded ||
                         model_may_expire(w, m) || model_may_be_replaced(w, m);

        if (model_is_committed(w, m) && !m->is_consumed &&
            !(is_excused && model_may_drop(w, m)))
            violation(w, "R1_consumer_has_all", "m%d seq %" PRId64 " is lost",
                i, m->seq);
    }
}

/* keep_s yields to a full disk, which an I/O error may report too. After a reboot,
 * the age comes from the wall clock, which the simulation sets to any time. */
void K1_kept_for_keep_s(struct world *w)
{
    int64_t keep_us = (int64_t)w->p.config.keep_s * 1000000;
    int may_yield = w->count[DISK_FULL] + w->count[IO_ERROR] > 0;

    for (int i = 0; keep_us != 0 && i < w->model.message_count; i++) {
        struct message *m = &w->model.messages[i];

        if (m->acked == 0 || m->is_stored || m->is_purged)
            continue;
        m->is_purged = 1;
        /* The cursor can pass a held message before its first send. */
        int64_t age_us =
            w->now_us - (m->was_held ? m->put_us : m->published_us);
        if (age_us + 1000 >= keep_us)
            count_event(w, PURGED_BY_AGE);
        else if (!may_yield && m->boot == w->boot)
            violation(w, "K1_kept_for_keep_s",
                "m%d is purged after %" PRId64 " us", i, age_us);
    }
}

static void count_outcomes(struct world *w)
{
    struct observer *now = &w->seen;
    const struct observer *previous = &w->before;

    w->count[HELD] += now->held > previous->held;
    w->count[DEAD] += now->dead > previous->dead;
    w->count[EXPIRED] += now->lost_ttl > previous->lost_ttl;
    w->count[REPLACED] += now->lost_coalesced > previous->lost_coalesced;
    w->count[LIMIT_DROPPED] += now->lost_limit > previous->lost_limit;
    w->count[GAVE_WAY] += now->lost_overflow > previous->lost_overflow;
    w->count[PURGED] += now->oldest > previous->oldest && previous->oldest > 0;
    w->count[HANDLED] += now->inbox_done > previous->inbox_done;
    w->count[COMMAND_DEAD] += now->inbox_dead > previous->inbox_dead;
}

/* ---- the lease ---- */

/* Returns 1 if p may acquire the lease. Even the current owner may: after it has
 * failed to start sending, it acquires the lease again. */
static int may_take_over(const struct world *w, const struct process *p)
{
    const struct observer *previous = &w->before;

    if (!previous->has_owner || !previous->owner_is_of_boot || w->owner == NULL)
        return 1;
    if (!w->owner->is_alive || w->owner->number != w->owner_number ||
        w->owner == p)
        return 1;
    return (!port_has_lock(w->owner, "-relay-main") &&
               !port_has_lock(w->owner, "-relay2-main")) ||
           boot_ms(w) >= previous->lease_until;
}

/* Returns the process that holds a relay's lock file, or NULL. There are two such
 * files. A relay locks "-relay2-main" when it replaces a relay that still holds
 * "-relay-main". If both are locked, this returns the holder of "-relay2-main",
 * which is the newer relay. */
static struct process *who_has_a_lock(struct world *w)
{
    struct process *first = NULL;

    for (int i = 0; i < PROCESSES; i++) {
        struct process *p = &w->processes[i];

        if (p->is_alive && port_has_lock(p, "-relay2-main"))
            return p;
        if (p->is_alive && port_has_lock(p, "-relay-main"))
            first = p;
    }
    return first;
}

/*
 * Returns the process that acquired the lease. The first case that applies decides:
 * - A process acquired the lease while it preempted another process.
 * - A process's relay ran in this step, so that process acquired the lease.
 * - No relay ran, so the lease changed in an earlier step. The lock files then
 *   identify the process.
 */
static struct process *who_took_over(struct world *w)
{
    if (w->nested_owner != NULL)
        return w->nested_owner;
    return w->stepped != NULL ? w->stepped : who_has_a_lock(w);
}

void S8_lease(struct world *w)
{
    const struct observer *now = &w->seen;
    const struct observer *previous = &w->before;
    struct process *p = who_took_over(w);

    /* A resend raises the epoch without a new owner. */
    if (w->resent_step == w->steps && !now->has_owner)
        return;
    if (now->epoch > previous->epoch && p != NULL) {
        if (!may_take_over(w, p) && !w->was_nested)
            violation(w, "S8_lease",
                "p%d took over from p%d, whose lease lasts", p->index,
                w->owner->index);
        if (w->owner != NULL && w->owner != p)
            count_event(w, TAKEN_OVER);
        w->owner = p;
        w->owner_number = p->number;
        w->disruptions++;
    } else if (now->cursor_hash != previous->cursor_hash && w->owner != p &&
               !w->was_nested && !w->needs_full_check) {
        violation(
            w, "S8_lease", "a process without the lease moved the cursor");
    }
}

/* ---- commands ---- */

void S11_one_effect(struct world *w)
{
    for (int i = 0; i < w->model.command_count; i++) {
        const struct command *c = &w->model.commands[i];

        if (c->effects > 1)
            violation(w, "S11_one_effect", "c%d had %" PRId64 " effects", i,
                c->effects);
        if (c->is_acked && !c->is_in_inbox)
            violation(
                w, "S11_one_effect", "c%d is acknowledged, not stored", i);
        if (c->effects == 1 && !c->is_done)
            violation(
                w, "S11_one_effect", "c%d had its effect, is not done", i);
        if (c->is_done && c->effects == 0 && !c->is_discarded)
            violation(w, "S11_one_effect", "c%d is done, had no effect", i);
    }
}

/* Checks that the disk was synced before the command's PUBACK. A duplicate needs a
 * sync too. The COMMIT of the original may have failed, and yet have left a row
 * that is visible but not synced. */
void S11_synced_before_its_puback(struct world *w, int command, uint64_t before)
{
    if (memdisk_calls(w->disk, MEMDISK_SYNC) == before)
        violation(w, "S11_synced_before_its_puback",
            "c%d is acknowledged, and nothing was synced", command);
}

void S7_command_in_order(struct world *w, int command, int64_t arrival)
{
    const struct command *c = &w->model.commands[command];

    for (int i = 0; i < w->model.command_count; i++) {
        const struct command *e = &w->model.commands[i];

        if (c->key != 0 && e->key == c->key && e->consumer == c->consumer &&
            e->is_in_inbox && !e->is_done && !e->is_dead && e->arrival > 0 &&
            e->arrival < arrival)
            violation(w, "S7_command_in_order", "c%d is handled before c%d",
                command, i);
    }
}

/* ---- limits and counters ---- */

void S12_bounds(struct world *w)
{
    const struct postbag_config *c = &w->p.config;

    /* held_max_rows does not count requeued messages, so subtract them. Add 1,
     * because the relay may hold one message beyond the limit before it makes all
     * new messages wait. */
    if (c->held_max_rows != 0 &&
        w->seen.held - w->seen.requeued > (int64_t)c->held_max_rows + 1)
        violation(
            w, "S12_bounds", "%" PRId64 " messages are held", w->seen.held);
    if (c->max_rows != 0 && w->seen.waiting > (int64_t)c->max_rows)
        violation(
            w, "S12_bounds", "%" PRId64 " messages wait", w->seen.waiting);
}

/* Checks that no message expired early, for example because the wall clock jumped
 * within one boot. The relay may drop only as many messages for their age as could
 * really have outlived their TTL. */
void S13_clocks_that_jump(struct world *w)
{
    int64_t old = 0;

    for (int i = 0; i < w->model.message_count; i++)
        old += model_is_committed(w, &w->model.messages[i]) &&
               model_may_expire(w, &w->model.messages[i]);
    if (w->seen.lost_ttl > old)
        violation(w, "S13_clocks_that_jump",
            "%" PRId64 " were dropped for their age, %" PRId64 " are old",
            w->seen.lost_ttl, old);
}

void S15_accounting(struct world *w)
{
    int64_t settled = 0;
    int64_t fates = w->seen.held_settled;
    int64_t dropped = 0;

    for (int i = 0; i < LANES; i++) {
        const struct lane_seen *l = &w->seen.lanes[i];

        settled += l->settled;
        fates += l->delivered + l->dropped + l->passed - l->replayed;
        dropped += l->dropped;
    }
    if (settled != fates)
        violation(w, "S15_accounting",
            "%" PRId64 " are settled, %" PRId64 " have a fate", settled, fates);
    if (dropped != w->seen.lost)
        violation(w, "S15_accounting",
            "%" PRId64 " are dropped, outbox_lost has %" PRId64, dropped,
            w->seen.lost);
    if (w->seen.newest - settled != w->seen.waiting)
        violation(w, "S15_accounting",
            "%" PRId64 " - %" PRId64 " wait, the log has %" PRId64,
            w->seen.newest, settled, w->seen.waiting);
}

/* ---- the file ---- */

static int report_finding(
    void *ctx, const char *check, const char *dest, const char *text)
{
    (void)dest;
    violation(ctx, "S14_sqlite", "verify: %s: %s", check, text);
    return 0;
}

static void S14_verified(struct world *w)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = world_db(w),
        .port = &w->admin_process.port};
    const struct postbag_verify verify = {
        .struct_size = sizeof(verify), .ctx = w, .finding = report_finding};
    struct postbag_admin *admin = NULL;
    int err;

    if (w->seen.db == NULL)
        return;
    memdisk_process(w->disk, ++w->next_number);
    err = postbag_admin_open(&admin, &c, NULL);
    if (err == POSTBAG_OK)
        err = postbag_admin_verify(admin, &verify);
    if (err != POSTBAG_OK)
        violation(w, "S14_sqlite", "verify: %s", postbag_error_name(err));
    postbag_admin_close(admin);
}

void S14_sqlite(struct world *w)
{
    char result[100];

    if (observer_integrity(w, result, sizeof(result)))
        violation(w, "S14_sqlite", "integrity_check: %s", result);
}

/* ---- the step ---- */

void check_step(struct world *w)
{
    int is_full = w->needs_full_check;

    w->before = w->seen;
    observer_refresh(w, is_full);
    if (!w->seen.is_fresh)
        return;
    S8_lease(w);
    w->needs_full_check = 0;
    S1_atomicity(w);
    S3_no_false_mark(w);
    A2_nothing_gives_way_in_vain(w);
    S4_no_loss(w);
    K1_kept_for_keep_s(w);
    S9_released_stays_released(w);
    S11_one_effect(w);
    S12_bounds(w);
    S13_clocks_that_jump(w);
    S15_accounting(w);
    if (is_full)
        S14_sqlite(w);
    count_outcomes(w);
}

void check_final(struct world *w)
{
    w->needs_full_check = 1;
    check_step(w);
    S7_first_deliveries_ascend(w);
    R1_consumer_has_all(w);
    C2_all_are_answered(w);
    S14_verified(w);
}
