/* SPDX-License-Identifier: MIT */
/*
 * The lease ensures that only one relay per destination sends.  That relay is the
 * owner, and the others stand by.  These functions run on the engine's thread.
 *
 * The table outbox_dest stores the owner, the time at which its lease expires, and
 * the epoch, a number that rises at each takeover.  To spare the flash, the owner
 * renews the lease only while messages wait and a standby exists.
 *
 * A standby takes over in two cases:
 * - The owner is dead.  A live owner keeps a file locked, so its death shows at
 *   once (lease_locks.h).  If lock files cannot be used, the owner counts as dead
 *   only if outbox_dest names no owner, or an owner from another boot.
 * - The owner is alive but hung.  That is so if its lease has expired, and messages
 *   have waited for lease_ms while no cursor has moved.
 *
 * To take over, a relay locks the lock files, raises the epoch in a synced commit,
 * and then connects.  Locking must come first.  Otherwise a second relay could find
 * the files unlocked and take over too, and both relays would send.
 *
 * A resend ends the lease too, so that the owner reloads its state
 * (admin/resend_store.h).
 *
 * Every transaction of the owner first checks that the epoch is unchanged, so a
 * replaced owner writes nothing.  That check cannot stop a PUBLISH.  So an owner
 * that was suspended and replaced can still send duplicates.
 */
#ifndef POSTBAG_SRC_LEASE_H
#define POSTBAG_SRC_LEASE_H

#include "base/shared.h"
#include "db/db.h"
#include "outbox/anchor.h"
#include "outbox/lease_locks.h"

/* What a standby has seen of the owner. */
struct lease_watch {
    /* The lease's epoch at the last check; -1 before the first check. */
    int64_t epoch;
    /* The sum of the cursors at the last check.  If the sum changes, the owner has
     * made progress. */
    int64_t acked;
    /* When the current stall began, or 0 if that is unknown.  In a stall, messages
     * wait but no cursor moves. */
    int64_t stalled_ms;
};

struct lease {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    const char *dest; /* borrowed */
    uint8_t owner[16], boot[16];
    uint32_t lease_ms;
    /* An optional callback for the new owner's first writes.  It runs in the
     * transaction that acquires the lease, because a second transaction might never
     * get the write lock if the application writes constantly. */
    int (*on_acquire)(void *arg, int64_t epoch);
    void *arg;

    int is_owner;
    /* Set when this relay tries to acquire the lease and finds that another relay
     * owns it.  Cleared when this relay acquires the lease. */
    int is_standby;
    /* Set if this relay has ever been a standby.  It may then inherit the receipt
     * options of the previous owner. */
    int has_stood_by;
    /* Set if this relay has lost the lease, but outbox_dest may still name it as
     * the owner.  That happens after a failed start or a detach.  The flag stays 0
     * if `follows_crash` is set, so that the next relay sees that crash too. */
    int is_unused;
    int follows_crash; /* the previous owner did not stop cleanly */
    int64_t epoch;     /* the epoch at which we acquired the lease */
    int64_t until_ms;  /* when our lease expires */
    int64_t check_us;  /* when postbag__lease_step next has work to do */
    struct lease_watch watch;
    struct lease_locks locks;
    /* Stops our writes if the database was restored or changed by hand. */
    struct anchor anchor;
};

POSTBAG_CHECK int postbag__lease_open(struct lease *l, struct db *db,
    struct shared *shared, const struct log *log, const char *dest,
    uint32_t lease_ms);
/* Releases the lock files, so that a standby can take over at once. */
void postbag__lease_close(struct lease *l);

/* Acquires the lease if that is allowed, or renews it.  Set has_work if messages
 * are waiting.  Returns EFENCED if the lease is lost; the caller must then call
 * postbag__lease_lose. */
POSTBAG_CHECK int postbag__lease_step(
    struct lease *l, int64_t now_us, int has_work);
int64_t postbag__lease_deadline(const struct lease *l, int has_work);
/* Checks that no other relay has taken over, and returns EFENCED if one has.  Call
 * it before sending.  It reads the database only if our lease may have expired,
 * l->anchor.is_partial is set, or the anchor has seen a newer epoch. */
POSTBAG_CHECK int postbag__lease_verify(struct lease *l, int64_t now_us);
/* Gives up ownership of the lease, after EFENCED or after a failed start.  The next
 * attempt to acquire the lease comes a second later. */
void postbag__lease_lose(struct lease *l, int64_t now_us);
/* Call this after EFENCED.  Returns 1 if the database still names this relay as the
 * owner, which means that a detach has fenced it.  The relay may then write again,
 * but must first forget what it knew of the lanes that the detach has moved. */
int postbag__lease_follow_detach(struct lease *l);
/* Returns 1 if the database names no owner, and 0 if it does or cannot be read. */
int postbag__lease_is_free(struct lease *l);
/* Removes this relay as the owner in outbox_dest after it has lost the lease, so
 * that the next relay does not assume a crash.  Call it at a clean stop.  It does
 * nothing unless l->is_unused is set, and never removes another owner. */
POSTBAG_CHECK int postbag__lease_give_back(struct lease *l);
/* These two give up the lease at a clean stop.  Call postbag__lease_free in a
 * transaction from postbag__lease_begin, and postbag__lease_freed after the
 * commit.  Any relay can then acquire the lease at once. */
POSTBAG_CHECK int postbag__lease_free(struct lease *l);
void postbag__lease_freed(struct lease *l);

/* Begins a fenced transaction: a write transaction that first checks that we still
 * own the lease.  Returns EFENCED if we do not.  After any error, no transaction
 * is open. */
POSTBAG_CHECK int postbag__lease_begin(struct lease *l, enum db_sync sync);
/* Commits if err is POSTBAG_OK; else rolls back and returns err. */
POSTBAG_CHECK int postbag__lease_end(struct lease *l, int err);
void postbag__lease_rollback(struct lease *l);

#endif
