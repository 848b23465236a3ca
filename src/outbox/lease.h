/* SPDX-License-Identifier: MIT */
/*
 * The lease: one relay per destination sends, and the others stand by.
 *
 * outbox_dest names the owner, its epoch and its deadline.  A takeover raises
 * the epoch in a FULL commit before the relay connects.  Every transaction of
 * the owner first compares the epoch, so a replaced owner writes nothing.
 *
 * A standby takes over:
 * - at once, if the owner is dead.  The lock files show that (lease_locks.h).
 *   If they cannot be used, the row must have no owner, or one of another boot;
 * - if the owner is alive but hung: its deadline has passed, and messages have
 *   waited for a whole lease without a cursor moving.
 *
 * To spare the flash, the owner renews its deadline only while messages wait
 * and a standby exists.  Engine thread.
 *
 * The lock is taken before the epoch is raised, or two starting relays could
 * both send.  Fencing cannot recall a PUBLISH, so a paused owner can send
 * duplicates.
 */
#ifndef POSTBAG_SRC_LEASE_H
#define POSTBAG_SRC_LEASE_H

#include "base/shared.h"
#include "db/db.h"
#include "outbox/anchor.h"
#include "outbox/lease_locks.h"

/* What a standby has seen of the owner. */
struct lease_watch {
    int64_t epoch;      /* at the last check; -1: there was none */
    int64_t acked;      /* the sum of the cursors then */
    int64_t stalled_ms; /* start of the backlog's stall; 0: not known */
};

struct lease {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    const char *dest; /* borrowed */
    uint8_t owner[16], boot[16];
    uint32_t lease_ms;
    /* May be NULL.  Writes in the transaction that acquires the lease, since a
       busy writer may leave no gap for a second one. */
    int (*on_acquire)(void *arg);
    void *arg;

    int is_owner;
    int is_standby;    /* another relay was found to be the owner */
    int has_stood_by;  /* it has been a standby at some time */
    int is_unused;     /* the row still names us after a failed start */
    int follows_crash; /* the previous owner did not stop cleanly */
    int64_t epoch;     /* ours */
    int64_t until_ms;  /* our deadline */
    int64_t check_us;  /* when postbag__lease_step next has work to do */
    struct lease_watch watch;
    struct lease_locks locks;
    struct anchor anchor; /* part of the fence */
};

POSTBAG_CHECK int postbag__lease_open(struct lease *l, struct db *db,
    struct shared *shared, const struct log *log, const char *dest,
    uint32_t lease_ms);
/* Frees the lock files, so a standby takes over at once. */
void postbag__lease_close(struct lease *l);

/* Acquires the lease if that is allowed, or renews it.  has_work: messages
 * wait.  EFENCED: it is lost; call postbag__lease_lose. */
POSTBAG_CHECK int postbag__lease_step(
    struct lease *l, int64_t now_us, int has_work);
int64_t postbag__lease_deadline(const struct lease *l, int has_work);
/* Call before sending.  Compares the epoch if the deadline has passed: OK or
 * EFENCED. */
POSTBAG_CHECK int postbag__lease_verify(struct lease *l, int64_t now_us);
/* Stops being the owner, and tries again in a second. */
void postbag__lease_lose(struct lease *l, int64_t now_us);
/* The same, if the new owner could not load its state. */
void postbag__lease_note_failed_start(struct lease *l, int64_t now_us);
/* Clears the owner at a clean stop after a failed start, so that the next owner
 * counts no crash. */
POSTBAG_CHECK int postbag__lease_give_back(struct lease *l);
/* A clean stop: call _free in a fenced transaction, and _freed after its
 * commit.  Any relay can then acquire the lease at once. */
POSTBAG_CHECK int postbag__lease_free(struct lease *l);
void postbag__lease_freed(struct lease *l);

/* Begins a fenced transaction.  After EBUSY, EFENCED or another error nothing
 * is open. */
POSTBAG_CHECK int postbag__lease_begin(struct lease *l, enum db_sync sync);
/* Commits if err is POSTBAG_OK; else rolls back and returns err. */
POSTBAG_CHECK int postbag__lease_end(struct lease *l, int err);
void postbag__lease_rollback(struct lease *l);

#endif
