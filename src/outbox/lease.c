/* SPDX-License-Identifier: MIT */
/* Acquires, renews and gives up a destination's lease.  lease.h has the rules. */
#include "outbox/lease.h"

#include <assert.h>

#include "base/error.h"
#include "base/moment.h"
#include "base/port_call.h"
#include "db/db.h"
#include "db/write_turn.h"

enum {
    CHECK_US = 1000 * 1000,
    BUSY_US = 20 * 1000,
    /* If the lease's owner could not lock a lock file, it tries again after this
     * time.  It must succeed before a standby's next check, or the standby takes
     * the owner for dead. */
    UNLOCKED_US = 50 * 1000
};

/* The destination's row in outbox_dest, and the progress of its relay. */
struct lease_row {
    int64_t epoch, until_ms;
    /* The sum of the cursors, which shows the owner's progress. */
    int64_t acked;
    int64_t has_backlog;
    int64_t has_owner;
    int64_t is_ours; /* this relay is the recorded owner */
    /* The lease has no owner, or an owner from an earlier boot. */
    int64_t is_orphaned;
};

int postbag__lease_open(struct lease *l, struct db *db, struct shared *shared,
    const struct log *log, const char *dest, uint32_t lease_ms)
{
    const struct postbag_port *port = shared->port;
    int err;

    *l = (struct lease){.db = db,
        .shared = shared,
        .log = log,
        .dest = dest,
        .lease_ms = lease_ms,
        .watch.epoch = -1};
    err = postbag__lease_locks_open(
        &l->locks, port, log, postbag__db_path(db), dest);
    if (err != POSTBAG_OK)
        return postbag__fail(&db->fault, err, "no memory");
    err = postbag__boot_id(port, l->boot, &db->fault);
    if (err != POSTBAG_OK)
        return err;
    err = port->random(port->ctx, l->owner, sizeof(l->owner));
    if (err != POSTBAG_OK)
        return postbag__fail(&db->fault, err, "no random bytes");
    postbag__anchor_init(&l->anchor, db, dest);
    return POSTBAG_OK;
}

void postbag__lease_close(struct lease *l)
{
    postbag__lease_locks_close(&l->locks);
}

/* ---- checking that we still own the lease ---- */

static int check_epoch(struct lease *l)
{
    int err = postbag__anchor_check_all(&l->anchor, l->epoch);

    if (err != POSTBAG_OK || l->anchor.epoch == l->epoch)
        return err;
    return postbag__fail(&l->db->fault, POSTBAG_EFENCED,
        "destination %s belongs to another relay now", l->dest);
}

int postbag__lease_begin(struct lease *l, enum db_sync sync)
{
    int err = sync == DB_NORMAL
                  ? postbag__turn_begin_quick(l->db, l->shared)
                  : postbag__turn_begin(l->db, l->shared, sync, 0);

    if (err != POSTBAG_OK)
        return err;
    err = check_epoch(l);
    if (err != POSTBAG_OK)
        postbag__lease_rollback(l);
    return err;
}

int postbag__lease_end(struct lease *l, int err)
{
    return postbag__turn_end(l->db, l->shared, err);
}

void postbag__lease_rollback(struct lease *l)
{
    postbag__turn_release(l->db, l->shared);
}

int postbag__lease_verify(struct lease *l, int64_t now_us)
{
    if (now_us / 1000 < l->until_ms && !l->anchor.is_partial &&
        l->anchor.epoch <= l->epoch)
        return POSTBAG_OK;
    return check_epoch(l);
}

/* ---- acquiring ---- */

static int read_row(struct lease *l, struct lease_row *out)
{
    int found = SQL_FIND(l->db,
        "SELECT epoch, ifnull(lease_until, 0),"
        " (SELECT sum(acked) FROM outbox_cursor WHERE dest = ?1),"
        " (SELECT ifnull(max(seq), 0) FROM outbox)"
        "  > (SELECT total(settled_rows) FROM outbox_cursor WHERE dest = ?1),"
        " owner IS NOT NULL, owner IS ?2, owner IS NULL OR boot IS NOT ?3"
        " FROM outbox_dest WHERE name = ?1",
        SQL_TEXT(l->dest), SQL_BLOB(l->owner, sizeof(l->owner)),
        SQL_BLOB(l->boot, sizeof(l->boot)), SQL_TO(&out->epoch),
        SQL_TO(&out->until_ms), SQL_TO(&out->acked), SQL_TO(&out->has_backlog),
        SQL_TO(&out->has_owner), SQL_TO(&out->is_ours),
        SQL_TO(&out->is_orphaned));

    if (found == 0)
        return postbag__fail(&l->db->fault, POSTBAG_ENOTFOUND,
            "destination %s was removed", l->dest);
    return found < 0 ? found : POSTBAG_OK;
}

/* Returns how long messages have waited while no cursor has moved.  The owner's
 * progress is measured by the cursors, not by the counters of settled rows.
 * Those counters also grow when a writer drops rows, even if the owner is
 * hung. */
static int64_t stalled_for_ms(
    struct lease_watch *w, const struct lease_row *row, int64_t now_ms)
{
    if (!row->has_backlog || row->acked != w->acked || w->stalled_ms == 0)
        w->stalled_ms = now_ms;
    w->acked = row->acked;
    return now_ms - w->stalled_ms;
}

/* Returns 1 if this relay may take the lease now.
 *
 * If the owner has changed since our last check, we wait for the next check.  The
 * new owner may not have locked its lock file yet, and would wrongly look dead.
 *
 * A lease that ends more than lease_ms from now must come from a wrong clock, so it
 * counts as expired. */
static int may_acquire(
    struct lease *l, const struct lease_row *row, int64_t now_ms)
{
    int64_t furthest = postbag__moment_furthest(now_ms, l->lease_ms);
    int has_expired = row->until_ms <= now_ms || row->until_ms > furthest;
    int has_new_owner =
        row->has_owner && l->watch.epoch >= 0 && row->epoch != l->watch.epoch;

    l->watch.epoch = row->epoch;
    if (has_new_owner) {
        l->watch.stalled_ms = 0;
        return 0;
    }
    int is_stalled = stalled_for_ms(&l->watch, row, now_ms) >= l->lease_ms;
    int err = postbag__lease_locks_claim(&l->locks);
    if (err == POSTBAG_OK || (err != POSTBAG_EBUSY && row->is_orphaned))
        return 1;
    return (has_expired || row->is_orphaned) && is_stalled;
}

static int acquire(struct lease *l, const struct lease_row *row, int64_t now_ms)
{
    int64_t until_ms = now_ms + l->lease_ms;
    int err = postbag__turn_begin(l->db, l->shared, DB_FULL, 0);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(l->db,
        "UPDATE outbox_dest SET epoch = epoch + 1, owner = ?2,"
        " boot = ?3, lease_until = ?4"
        " WHERE name = ?1 AND epoch = ?5 AND ifnull(lease_until, 0) = ?6",
        SQL_TEXT(l->dest), SQL_BLOB(l->owner, sizeof(l->owner)),
        SQL_BLOB(l->boot, sizeof(l->boot)), SQL_INT(until_ms),
        SQL_INT(row->epoch), SQL_INT(row->until_ms));
    if (err == POSTBAG_OK && postbag__changes(l->db) != 1)
        err = postbag__fail(&l->db->fault, POSTBAG_EBUSY,
            "another relay took or renewed the lease first");
    /* A relay that stops cleanly removes itself as the owner.  So if the row
     * still names another relay, that relay has crashed.  If the row names this
     * relay, we acquired the lease earlier but then failed to start.  That does
     * not count as a crash. */
    if (!row->is_ours)
        l->follows_crash = row->has_owner != 0;
    if (err == POSTBAG_OK && l->on_acquire != NULL)
        err = l->on_acquire(l->arg, row->epoch + 1);
    err = postbag__lease_end(l, err);
    if (err != POSTBAG_OK)
        return err;
    assert(!l->is_owner && !postbag__in_transaction(l->db));
    l->is_owner = 1;
    l->is_unused = 0;
    l->is_standby = 0;
    l->epoch = row->epoch + 1;
    l->until_ms = until_ms;
    postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "relay owns destination %s, epoch %lld", l->dest, (long long)l->epoch);
    return POSTBAG_OK;
}

/* Locks LEASE_FIRST or LEASE_SECOND, to show other relays that the owner is
 * alive.  A competing relay may hold both files for a moment.  In that case we
 * try again soon. */
static void lock_as_owner(struct lease *l, int64_t now_us)
{
    struct postbag_lock *const *held = l->locks.held;

    postbag__lease_locks_own(&l->locks);
    l->check_us =
        now_us + (held[LEASE_FIRST] == NULL && held[LEASE_SECOND] == NULL
                         ? UNLOCKED_US
                         : CHECK_US);
}

static int contend(struct lease *l, int64_t now_us)
{
    struct lease_row row = {0};
    int err = read_row(l, &row);

    /* Only the lease's owner keeps LEASE_FIRST or LEASE_SECOND locked between
     * calls.  We are not the owner, so we hold neither. */
    assert(l->locks.held[LEASE_FIRST] == NULL);
    assert(l->locks.held[LEASE_SECOND] == NULL);
    l->check_us = now_us + CHECK_US;
    if (err != POSTBAG_OK)
        return err;
    if (!may_acquire(l, &row, now_us / 1000)) {
        postbag__lease_locks_stand_by(&l->locks);
        if (!l->is_standby)
            postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
                "standing by: another relay owns destination %s", l->dest);
        l->is_standby = l->has_stood_by = 1;
        return POSTBAG_OK;
    }
    err = acquire(l, &row, now_us / 1000);
    if (err == POSTBAG_OK) {
        lock_as_owner(l, now_us);
        return POSTBAG_OK;
    }
    postbag__lease_locks_release(&l->locks);
    if (err != POSTBAG_EBUSY)
        return err;
    l->check_us = now_us + BUSY_US;
    return POSTBAG_OK;
}

/* ---- renewing ---- */

static int64_t renewal_us(const struct lease *l)
{
    return (l->until_ms - l->lease_ms / 2) * 1000;
}

static int renew(struct lease *l, int64_t now_us)
{
    int64_t until_ms = now_us / 1000 + l->lease_ms;
    int err;

    assert(l->is_owner && !l->is_standby && !l->is_unused);
    assert(l->locks.held[LEASE_STANDBY] == NULL);
    l->check_us = now_us + (int64_t)l->lease_ms * 1000 / 4;
    if (!postbag__lease_locks_see_standby(&l->locks))
        return POSTBAG_OK;
    err = postbag__lease_begin(l, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(l->db,
        "UPDATE outbox_dest SET lease_until = ?2 WHERE name = ?1",
        SQL_TEXT(l->dest), SQL_INT(until_ms));
    err = postbag__lease_end(l, err);
    if (err == POSTBAG_OK)
        l->until_ms = until_ms;
    return err;
}

int postbag__lease_step(struct lease *l, int64_t now_us, int has_work)
{
    if (now_us < l->check_us)
        return POSTBAG_OK;
    if (!l->is_owner)
        return contend(l, now_us);
    if (l->locks.held[LEASE_FIRST] == NULL)
        lock_as_owner(l, now_us);
    return has_work && now_us >= renewal_us(l) ? renew(l, now_us) : POSTBAG_OK;
}

int64_t postbag__lease_deadline(const struct lease *l, int has_work)
{
    if (!l->is_owner || l->locks.held[LEASE_FIRST] == NULL)
        return l->check_us;
    if (!has_work)
        return INT64_MAX;
    return renewal_us(l) > l->check_us ? renewal_us(l) : l->check_us;
}

/* ---- ending ---- */

static void end_ownership(struct lease *l, int64_t seen_epoch, int64_t check_us)
{
    l->is_owner = 0;
    l->watch = (struct lease_watch){.epoch = seen_epoch};
    l->check_us = check_us;
    postbag__anchor_watch(&l->anchor, NULL);
    postbag__lease_locks_release(&l->locks);
}

void postbag__lease_lose(struct lease *l, int64_t now_us)
{
    end_ownership(l, l->epoch, now_us + CHECK_US);
    l->is_unused = !l->follows_crash;
}

int postbag__lease_follow_detach(struct lease *l)
{
    struct lease_row row = {0};

    if (!l->is_owner || read_row(l, &row) != POSTBAG_OK || !row.is_ours ||
        row.epoch <= l->epoch)
        return 0;
    l->epoch = row.epoch;
    return 1;
}

int postbag__lease_is_free(struct lease *l)
{
    struct lease_row row = {0};

    return read_row(l, &row) == POSTBAG_OK && !row.has_owner;
}

int postbag__lease_give_back(struct lease *l)
{
    int err;

    if (!l->is_unused)
        return POSTBAG_OK;
    err = postbag__turn_begin(l->db, l->shared, DB_NORMAL, 0);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(l, postbag__lease_free(l));
    l->is_unused = err != POSTBAG_OK;
    return err;
}

int postbag__lease_free(struct lease *l)
{
    assert(postbag__in_transaction(l->db));
    return SQL_RUN(l->db,
        "UPDATE outbox_dest SET owner = NULL WHERE name = ?1 AND owner = ?2",
        SQL_TEXT(l->dest), SQL_BLOB(l->owner, sizeof(l->owner)));
}

void postbag__lease_freed(struct lease *l)
{
    assert(!postbag__in_transaction(l->db));
    end_ownership(l, -1, 0);
}
